package condition

// NearQuota is the share of its quota from which a member's database is reported.
const NearQuota = 0.8
