# To update expected.json, have Helm render each document with `fromYaml | toJson`.
booleans: [no, No, NO, nO, off, n, y, yes, On, true, "no", 'on', !!str no, not]
numbers: [0555, "0555", 0o17, 0x1F, 089, 1_000, -012, +1, 0, 1.5, 1.0, 1.00068e+09, 1.2.3, 10Gi, 12:30]
nothing: [~, null, "", "null"]
time: 2026-11-22
block: |-
  no
on: a key
8080: another key
twice: 1
twice: 2
---
tags: [!custom text, !custom no, !custom 12, !custom {a: no}, !custom [1]]
---
base: &base {a: 1, b: off}
other: &other {a: 2, c: 3}
after: {<<: *base, a: 5}
before: {a: 5, <<: *base}
list: {<<: [*base, *other]}
alias: *base
