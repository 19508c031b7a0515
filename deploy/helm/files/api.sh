# shellcheck shell=sh
# Calls the Kubernetes API with the pod's service account. Sourced by the other scripts.

ACCOUNT=/var/run/secrets/kubernetes.io/serviceaccount

# api PATH [CURL_OPTION...]: leaves the response in /tmp/response, and its status in $status. Fails unless that is 2xx.
# Responses hold Secrets, so only the message of a refusal is printed.
api() {
  path=$1
  shift
  printf 'Authorization: Bearer %s\n' "$(cat $ACCOUNT/token)" >/tmp/authorization
  case $KUBERNETES_SERVICE_HOST in
    *:*) service="[$KUBERNETES_SERVICE_HOST]" ;;
    *) service=$KUBERNETES_SERVICE_HOST ;;
  esac
  # The second address serves where there is no kube-proxy, and the name resolves to the API server itself.
  for server in "$service:$KUBERNETES_SERVICE_PORT" kubernetes.default.svc:6443; do
    status=$(curl --silent --noproxy '*' --connect-timeout 3 --max-time 20 --cacert $ACCOUNT/ca.crt --header @/tmp/authorization \
      --output /tmp/response --write-out '%{http_code}' "$@" "https://$server$path") && break
  done
  case $status in
    2??) return 0 ;;
    404) ;;
    000) echo "$path: the Kubernetes API does not respond" >&2 ;;
    *) echo "$path: status $status, $(jq -r .reason /tmp/response)" >&2 ;;
  esac
  return 1
}

# exists PATH: as api, and retries until the API says either yes or no.
exists() {
  until api "$1"; do
    [ "$status" != 404 ] || return 1
    sleep 2
  done
}
