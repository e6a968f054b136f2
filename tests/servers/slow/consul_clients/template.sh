#!/bin/sh
# Lets consul-template write an nginx configuration for a service, and prints its servers after each change.
folder=$(mktemp -d)
cat >"$folder/in" <<END
upstream backend {
{{range service "$1"}}  server {{.Address}}:{{.Port}};
{{end}}}
END
cat >"$folder/changed" <<END
echo ready: \$(sed -n 's/^ *server \(.*\);/\1/p' "$folder/nginx.conf")
END
exec consul-template -consul-addr "$2" -log-level err -template "$folder/in:$folder/nginx.conf:sh $folder/changed"
