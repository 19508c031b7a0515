#!/bin/sh
# Writes the zone of the pod's machine to /zone/name. A machine without the label has none.
set -eu
# shellcheck source=deploy/helm/files/api.sh
. /etc/flotilla/api.sh

exists "/api/v1/nodes/$MACHINE"
jq -r '.metadata.labels[env.ZONE_LABEL] // ""' /tmp/response >/zone/name
