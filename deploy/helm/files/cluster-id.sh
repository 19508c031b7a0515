# shellcheck shell=sh
# Initializes the cluster once for each installation, and remembers its id in a ConfigMap. Sourced by init.sh, after api.sh.

# Like the Secrets, the ConfigMap lacks the label of the release, so neither Helm nor Argo CD deletes it.
store_cluster_id() {
  jq -n --arg name "$config_map" --arg id "$1" '{apiVersion: "v1", kind: "ConfigMap",
    metadata: {name: $name, labels: {"app.kubernetes.io/name": "flotilla"}}, data: {"cluster-id": $id}}' >/tmp/request
  api "$config_maps/$config_map?fieldManager=flotilla-init&force=true" --request PATCH \
    --header 'Content-Type: application/apply-patch+yaml' --data-binary @/tmp/request
  echo "stored the cluster id $1 in the ConfigMap $config_map"
}

# Writes the pods of the plan to /tmp/pods, each with its .cluster: an id, "" for an empty volume, or null without a response.
survey_pods() {
  for address in $(plan '.pods[].address'); do
    info=$(flotilla -b "$address" --timeout 3s -o json cluster info 2>/dev/null) || info=null
    plan ".pods[] | select(.address == \"$address\")" |
      jq --argjson info "$info" '.cluster = ($info | if . then .cluster_id // "" else null end)'
  done >/tmp/pods
}

# pods CONDITION: their names.
pods() { jq -rs --arg id "$cluster" "map(select($1).name) | join(\", \")" /tmp/pods; }

refuse() {
  echo "$1"
  jq -r '"  \(.name): \(.cluster | if . == null then "no response" elif . == "" then "empty volume" else "cluster \(.)" end)"' /tmp/pods
  echo "No cluster was initialized. Keep every volume that has data: it may hold the last copy of a record."
  echo "Restore the volumes, or recover from those that are left, and upgrade again: see \"Lost volumes\" in deploy/docs/kubernetes.md."
  echo "To give up all records and start an empty cluster: uninstall, delete all volume claims, and run"
  echo "  kubectl -n $NAMESPACE delete configmap $config_map"
  exit 2
} >&2

# Returns when a seed is in the installation's cluster. Without a stored id, any pod may hold the cluster of an older chart, so a new one
# is initialized only when all pods have responded.
# shellcheck disable=SC2016 # $id is jq's
ensure_cluster() {
  config_maps=/api/v1/namespaces/$NAMESPACE/configmaps
  config_map=$(plan .clusterIdConfigMap)
  stored=
  if exists "$config_maps/$config_map"; then stored=$(jq -r '.data["cluster-id"] // ""' /tmp/response); fi
  while :; do
    survey_pods
    cluster=${stored:-$(jq -rs 'map(.cluster | select(length > 0))[0] // ""' /tmp/pods)}
    [ -z "$(pods '(.cluster | length > 0) and .cluster != $id')" ] || refuse "Some volumes belong to another cluster than $cluster."
    if [ "$cluster" != "$stored" ]; then
      store_cluster_id "$cluster"
      stored=$cluster
    fi
    silent=$(pods '.cluster == null and (.seed or $id == "")')
    if [ -n "$cluster" ] && [ -n "$(pods '.seed and .cluster == $id')" ]; then
      return 0
    elif [ -n "$silent" ]; then
      echo "waiting for $silent"
    elif [ -n "$cluster" ]; then
      refuse "This installation has the cluster $cluster, but the volumes of all its seeds are empty."
    else
      flotilla --timeout 10s cluster init --if-needed --no-admin >/dev/null && continue
      [ $? != 2 ] || exit 2
    fi
    sleep 1
  done
}
