# shellcheck shell=bash
# The addresses of nodes, pods and Services in each IP family. The host always reaches the API server over IPv4.

primary() { # IPV4 IPV6 : prints the one of the cluster's first family
  if [ "$IP_FAMILY" = ipv6 ]; then echo "$2"; else echo "$1"; fi
}

each_family() { # IPV4 IPV6 : prints those that the cluster uses, with a comma between them
  if [ "$IP_FAMILY" = dual ]; then echo "$1,$2"; else primary "$1" "$2"; fi
}

node_address() { primary "10.$SLOT.$1.1" "$NET6:$1::1"; } # N : 0 is the control plane
