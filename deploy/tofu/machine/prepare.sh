#!/bin/bash
# Runs as root before each start of the peer: fetches the binary and the secret, and finds the other machines.
#
# cloud.sh has the functions that reach the cloud:
#   fetch_binary FILE    writes the binary
#   fetch_secret         prints the mesh's secret
#   own_zone             prints this machine's availability zone, or nothing
#   own_address          prints this machine's private address
#   fleet_addresses      prints those of the fleet's members, the oldest first; guests are not among them
set -euo pipefail
shopt -s inherit_errexit

setting() { jq -er --arg name "$1" '.[$name]' /etc/shoal/fleet.json; }

# shellcheck source=/dev/null
. /usr/local/lib/shoal/cloud.sh

install -d -m 0750 -g shoal /run/shoal
if [ ! -x /usr/local/bin/shoal ]; then
  fetch_binary /usr/local/bin/shoal.new
  echo "$(setting binary_sha256)  /usr/local/bin/shoal.new" | sha256sum --check --quiet
  chmod 0755 /usr/local/bin/shoal.new
  mv /usr/local/bin/shoal.new /usr/local/bin/shoal
fi
fetch_secret | install -m 0640 -g shoal /dev/stdin /run/shoal/secret

me=$(own_address)
fleet=$(fleet_addresses)
zone=$(own_zone)
role=$(setting role)
if [ -z "$fleet" ]; then
  echo "the cloud lists no member of the fleet yet" >&2
  exit 1
elif [ "$role" = member ] && ! grep -qxF "$me" <<<"$fleet"; then
  echo "the cloud does not list this machine in its fleet yet" >&2
  exit 1
fi

options="--no-mdns --listen 0.0.0.0:7400 --secret-file /run/shoal/secret --instance-role"
options+=" --spot-notice $(setting cloud)"
options+=" ${zone:+--zone $zone}"
[ "$role" = member ] || options+=" --guest"
# A peer with addresses to join never forms a mesh. The oldest member gets none, once it has tried them in vain.
if [ "$me" != "$(head -n 1 <<<"$fleet")" ] || [ ! -e /run/shoal/options ]; then
  for address in $fleet; do
    [ "$address" = "$me" ] || options+=" --join $address:7400"
  done
fi
printf '%s\n' "SHOAL_OPTIONS=$options $(setting options)" "$(setting environment)" >/run/shoal/options
