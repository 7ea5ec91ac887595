image: ""
# With tls, clients need a certificate, and the root password is a file instead of a variable.
tls: false
# Charts 6 to 10 set the initial cluster state, and have an optional pre-stop hook in place of the job.
beforeChart11: false
preStop: true
# ../startup/markers.go says what the old image does with this.
tracksMember: false
# APISIX sets no user, and fsGroup has no effect on hostPath volumes.
securityContexts: true
disasterRecovery: false
