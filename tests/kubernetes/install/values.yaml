addresses: [192.0.2.64-192.0.2.79]
cluster:
  nodes:
    - {name: node-1, address: 192.0.2.11}
    - {name: node-2, address: 192.0.2.12}
    - {name: node-3, address: 192.0.2.13}
  config:
    data_plane: {workers: 1}
