image: ""
# With tls, clients need a certificate, and the root password is a file instead of a variable.
tls: false
# Charts 6 to 10 have a pre-stop hook. ../startup/markers.go says what the old image does with tracksMember.
preStop: false
tracksMember: false
# APISIX turns these off.
securityContexts: true
disasterRecovery: false
