name: Bug report
description: mqctl did something wrong, or couldn't explain or fix a problem
body:
  - type: markdown
    attributes:
      value: If the problem exposes a secret or is otherwise a vulnerability, follow SECURITY.md instead.
  - type: textarea
    id: what
    attributes:
      label: What happened, and what did you expect?
      description: Include the command and its full output, preferably with `-v`.
    validations:
      required: true
  - type: textarea
    id: version
    attributes:
      label: Output of `mqctl version`
      render: text
    validations:
      required: true
  - type: textarea
    id: bundle
    attributes:
      label: Bundle
      description: >-
        If the problem involves a cluster, run `mqctl doctor NAME --bundle` while it's still there, and attach the file.
        mqctl removes secrets from it, but it does contain logs and the names of your queues, users and hosts,
        so look through it first.
