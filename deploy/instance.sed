# Turns repld.service and repld-restart.service into the templates for a second repld on a machine,
# as replctl init --instance NAME writes it: systemctl enable --now repld@NAME
/^#/d
s,^Description=.*,& (%i),
s,/etc/repld/,/etc/repld-%i/,g
s,Directory=repld$,Directory=repld-%i,
s,repld\.service,repld@%i.service,
