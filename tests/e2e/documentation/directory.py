"""Runs OpenLDAP on port 1389. Everyone's password is `secret`."""

import os
import subprocess

BASE = "dc=example,dc=com"
GROUPS = {"mq-users": ["alice", "bob"], "mq-admins": ["alice"]}

os.mkdir("/tmp/data")
with open("/tmp/slapd.conf", "w") as configuration:
    configuration.write(f"""
include /etc/ldap/schema/core.schema
include /etc/ldap/schema/cosine.schema
modulepath /usr/lib/ldap
moduleload back_mdb
database mdb
suffix {BASE}
directory /tmp/data
""")

entries = [f"dn: {BASE}\nobjectClass: domain\ndc: example"]
for unit in ["people", "groups"]:
    entries.append(f"dn: ou={unit},{BASE}\nobjectClass: organizationalUnit\nou: {unit}")
for name in ["alice", "bob", "eve"]:
    classes = "objectClass: account\nobjectClass: simpleSecurityObject"
    entries.append(f"dn: uid={name},ou=people,{BASE}\n{classes}\nuid: {name}\nuserPassword: secret")
for group, names in GROUPS.items():
    members = "\n".join(f"member: uid={name},ou=people,{BASE}" for name in names)
    entries.append(f"dn: cn={group},ou=groups,{BASE}\nobjectClass: groupOfNames\ncn: {group}\n{members}")

SLAPD = ["/usr/sbin/slapd", "-f", "/tmp/slapd.conf"]
subprocess.run([SLAPD[0], "-T", "add", *SLAPD[1:]], input="\n\n".join(entries) + "\n", text=True, check=True)

# slapd allocates memory for as many descriptors as it may open.
os.execv("/usr/bin/dash", ["dash", "-c", 'ulimit -n 1024 && exec "$@"', "dash", *SLAPD, "-h", "ldap://:1389", "-d", "0"])
