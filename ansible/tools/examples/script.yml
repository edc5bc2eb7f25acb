---
- name: Define a script that tags requests
  ballast.lb.script:
    name: tag
    on_error: fail_open
    parameters:
      site: berlin
    source: |
      function on_request()
        request.set_header("X-Site", parameters.site)
      end
