---
# For a CRS release, also set `archive` to the `content` that ansible.builtin.slurp returns for its .tar.gz file.
- name: Define a WAF rule set
  ballast.lb.waf_rule_set:
    name: own
    files:
      own.conf: |
        SecRule REQUEST_FILENAME "@beginsWith /.git/" "id:1001,phase:1,deny,msg:'Repository access'"
