#!/bin/sh
# Starts flotillad with the container's arguments, or flotilla or flotilla-gateway if that is the first argument.
#
# A published port does not reach the container's loopback, so --dev listens on all its addresses, in plain text. A node that starts
# with --config gets none of these settings.
case $1 in flotilla | flotilla-gateway) exec "$@" ;; esac
for argument in "$@"; do
  if [ "$argument" = --dev ]; then
    export FLOTILLA_LISTEN__CLIENT="${FLOTILLA_LISTEN__CLIENT:-0.0.0.0:9650}"
    export FLOTILLA_LISTEN__HTTP="${FLOTILLA_LISTEN__HTTP:-0.0.0.0:9652}"
    export FLOTILLA_TLS__INSECURE="${FLOTILLA_TLS__INSECURE:-true}"
  fi
done
exec flotillad "$@"
