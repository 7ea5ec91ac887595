package opsim

// Scenarios are what a search runs. Seeds take turns among them.
var Scenarios = []Scenario{
	{"recover", recoverCluster},
	{"restore", restoreCluster},
	{"restart", restart},
	{"replace", replace},
	{"add", add},
	{"remove", remove},
	{"peers", peers},
	{"upgrade-apply", upgradeApply},
	{"upgrade-rollback", upgradeRollback},
	{"upgrade-outage", upgradeOutage},
	{"snapshot", restoreSnapshot},
	{"password", resetPassword},
	{"salvage", salvageCluster},
	{"standby", twoSites},
	{"tls-renew", renewCertificates},
	{"tls-rotate", rotateCA},
	{"settings", changeSettings},
	{"tls-enable", enableTLS},
	{"create", createCluster},
	{"stop-start", stopAndStart},
	{"kubernetes", controlPlane},
	{"sequence", runSequence},
	{"life", liveWholeLife},
}
