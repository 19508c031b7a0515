# Node 3 of 3; only node.name and the listeners differ. All keys: flotillad --print-default-config
node:
  name: node3
  rack: rack3
cluster:
  name: example
  seeds: [10.0.0.1:9651, 10.0.0.2:9651, 10.0.0.3:9651]
listen:
  client: 10.0.0.3:9650
  peer: 10.0.0.3:9651
tls:
  # flotilla cert makes these files. For plain text in a network that you trust, write only: insecure: true
  mode: required
  ca: /etc/flotilla/ca.crt
  crl: /etc/flotilla/ca.crl
  cert: /etc/flotilla/node.crt
  key: /etc/flotilla/node.key
