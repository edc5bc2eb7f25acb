---
- name: Define a cloud region as a location
  ballast.lb.global_site:
    name: cloud
    location:
      latitude: 39.0
      longitude: -77.5
