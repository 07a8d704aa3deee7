#!/usr/bin/env bash
# Upgrades the mesh of shoal.yaml in place. It needs kubectl and jq.
set -euo pipefail

usage() {
  cat <<'END'
Usage: upgrade.sh IMAGE [KUBECTL-OPTION...]

Runs the image on the nodes of all peers, then stops all peers, and starts them on their volumes with that image.
It is safe to run it again after a failure. Options such as --namespace go to kubectl.
END
}

peers=app.kubernetes.io/name=shoal
trials=app.kubernetes.io/name=shoal-image-trial
# Holds the number of pods while there are none, for a run that continues an interrupted one.
annotation=shoal/replicas-before-upgrade
# How long an image may take to arrive, and each pod to stop or to become ready.
wait_seconds_max=${SHOAL_UPGRADE_SECONDS:-600}

main() {
  case ${1:-} in
    -h | --help) usage && exit ;;
    '' | -*) usage >&2 && exit 2 ;;
  esac
  image=$1 options=("${@:2}")
  stateful_set=$(kube get statefulset shoal --output json)
  replicas=$(jq --arg name $annotation \
    'if .spec.replicas > 0 then .spec.replicas else .metadata.annotations[$name] // 0 | tonumber end' <<<"$stateful_set")
  check_stateful_set
  try_image

  trap 'echo "hint: the peers may be stopped, and their volumes are kept; run this again" >&2' EXIT
  stop_all
  kube patch statefulset shoal --patch "$(jq -n --arg image "$image" --argjson replicas "$replicas" \
    '{spec: {replicas: $replicas, template: {spec: {containers: [{name: "shoal", image: $image}]}}}}')"
  trap 'echo "hint: the image is installed; see the logs of the pods, and shoal status in them" >&2' EXIT
  kube wait statefulset/shoal --for "jsonpath={.status.readyReplicas}=$replicas" --timeout $((replicas * wait_seconds_max))s
  await_health
  trap - EXIT
  echo "set the image in your copy of shoal.yaml to $image before you apply it again"
}

check_stateful_set() {
  [ "$replicas" != 0 ] || fail "the StatefulSet has no pods" "change its image with 'kubectl set image', and scale it up"
  [ "$(jq -r .spec.persistentVolumeClaimRetentionPolicy.whenScaled <<<"$stateful_set")" != Delete ] ||
    fail "stopping the pods would delete their volumes" "set persistentVolumeClaimRetentionPolicy.whenScaled to Retain"
  if jq -e '.spec.template.spec.containers[].args // [] | select(index("--drain"))' <<<"$stateful_set" >/dev/null; then
    fail "with --drain, all peers would leave the mesh" "remove it from args, and restart the pods one at a time"
  fi
}

# Each node pulls the image, which verifies its digests, and runs its binary.
try_image() {
  local pods
  kube delete pod --selector $trials >/dev/null
  pods=$(kube get pod --selector $peers --output json)
  jq --arg image "$image" --argjson set "$stateful_set" '
    $set.spec.template.spec as $spec | [.items[].spec.nodeName] | unique | if . == [] then [null] else . end | .[] | {
      apiVersion: "v1",
      kind: "Pod",
      metadata: {generateName: "shoal-image-trial-", labels: {"app.kubernetes.io/name": "shoal-image-trial"}},
      spec: (($spec | {imagePullSecrets, serviceAccountName, securityContext, nodeSelector, tolerations}) + {
        nodeName: .,
        restartPolicy: "Never",
        automountServiceAccountToken: false,
        containers: [$spec.containers[] | select(.name == "shoal") | {name, imagePullPolicy, securityContext} + {
          image: $image,
          command: ["shoal", "--version"],
          resources: {requests: {cpu: "10m", memory: "64Mi"}, limits: {cpu: "1", memory: "256Mi"}}
        }]
      })
    }' <<<"$pods" | kube create --filename -
  kube wait pod --selector $trials --for 'jsonpath={.status.phase}=Succeeded' --timeout "${wait_seconds_max}s" ||
    fail "$image does not run on all nodes" "no peer was stopped; see: kubectl describe pod --selector $trials"
  kube delete pod --selector $trials >/dev/null
}

stop_all() {
  kube patch statefulset shoal --patch "$(jq -n --arg name $annotation --arg replicas "$replicas" \
    '{metadata: {annotations: {($name): $replicas}}, spec: {replicas: 0, updateStrategy: {type: "OnDelete", rollingUpdate: null}}}')"
  # The controller would stop them one by one, while the others repair what they hold.
  kube delete pod --selector $peers --ignore-not-found --timeout "${wait_seconds_max}s"
  # A controller that had not seen the new count may have replaced a pod meanwhile.
  kube wait statefulset/shoal --for 'jsonpath={.status.replicas}=0' --timeout "${wait_seconds_max}s"
}

await_health() {
  local output deadline=$((SECONDS + wait_seconds_max))
  until output=$(kube exec shoal-0 --container shoal -- shoal health 2>&1); do
    ((SECONDS < deadline)) || { printf '%s\nerror: the mesh is not healthy\n' "$output" >&2 && exit 1; }
    sleep 2
  done
  echo "$output"
}

kube() { kubectl ${options[@]+"${options[@]}"} "$@"; }

# fail MESSAGE HINT
fail() {
  printf 'error: %s\nhint: %s\n' "$1" "$2" >&2
  exit 1
}

main "$@"
