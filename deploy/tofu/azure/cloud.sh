# shellcheck shell=bash
# Reaches Azure with the machine's managed identity: see ../machine/prepare.sh.

metadata() { curl -fsS -m 10 -H 'Metadata: true' "http://169.254.169.254/metadata/$1"; }

# ask RESOURCE URL [OPTION...]. The token goes by standard input: arguments are visible to all users.
ask() {
  local token
  token=$(metadata "identity/oauth2/token?api-version=2018-02-01&client_id=$(setting client_id)&resource=$1")
  jq -r '"Authorization: Bearer " + .access_token' <<<"$token" | curl -fsS -m 300 -H @- "${@:2}"
}

fetch_binary() { ask https://storage.azure.com/ "$(setting binary_url)" -H 'x-ms-version: 2021-08-06' -o "$1"; }

fetch_secret() { ask https://vault.azure.net "$(setting secret_url)?api-version=7.4" | jq -er .value; }

own_zone() { metadata 'instance/compute/zone?api-version=2021-02-01&format=text'; }

own_address() { metadata 'instance/network/interface/0/ipv4/ipAddress/0/privateIpAddress?api-version=2021-02-01&format=text'; }

# list PATH: prints the items of all pages of a collection of the scale set.
list() {
  local page url
  url="https://management.azure.com$(setting scale_set_id)/$1"
  while [ -n "$url" ]; do
    page=$(ask https://management.azure.com/ "$url")
    jq -c '.value[]' <<<"$page"
    url=$(jq -r '.nextLink // ""' <<<"$page")
  done
}

# Azure reuses instance ids, so only the time of creation tells a machine's age.
fleet_addresses() {
  local machines addresses
  machines=$(list 'virtualMachines?api-version=2024-11-01')
  addresses=$(list 'networkInterfaces?api-version=2018-10-01' | jq -sc 'map(.properties | select(.virtualMachine) |
    {(.virtualMachine.id | split("/") | last): .ipConfigurations[0].properties.privateIPAddress}) | add')
  jq -rs --argjson addresses "$addresses" \
    'sort_by(.properties.timeCreated, (.instanceId | tonumber)) | .[] | $addresses[.instanceId] // empty' <<<"$machines"
}
