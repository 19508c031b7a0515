#!/bin/sh
# Runs before a node's pod stops. A pod that the StatefulSet no longer has is decommissioned. Any other waits until it is safe to stop,
# because a rolling update does not wait for the pods that it has yet to update.
set -u
exec >/proc/1/fd/2 2>&1 # the pod's log
# shellcheck source=deploy/helm/files/api.sh
. /etc/flotilla/api.sh

node=$(flotilla -b 127.0.0.1 --timeout 5s -o json cluster info | jq -e '.node_id | select(. > 0)') || exit 0

while :; do
  if api "/apis/apps/v1/namespaces/$NAMESPACE/statefulsets/${POD%-*}"; then
    replicas=$(jq 'if .metadata.deletionTimestamp then 0 else .spec.replicas end' /tmp/response)
  elif [ "$status" = 000 ] || [ "$status" -ge 429 ]; then
    break
  else
    replicas=0 # the release is uninstalled
  fi
  # Fewer than three pods mean that the cluster is being stopped.
  [ "$replicas" -ge 3 ] || exit 0
  [ "${POD##*-}" -ge "$replicas" ] || break
  echo "scaled down to $replicas pods: decommissioning node $node"
  flotilla node decommission "$node" --yes --watch && exit 0
  sleep 5
done
flotilla node safe-to-stop "$node" --wait --timeout 60s || true
