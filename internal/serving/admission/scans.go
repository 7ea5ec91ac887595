package admission

// The result of a scan is in memory before it is accounted for. More processors therefore allow more scans only as
// far as the memory budget does: a container may see many processors and have little memory.
const (
	baseScans         = 16
	budgetPerScan     = 64 << 20 // four times what a range copies from the file
	budgetPerHugeScan = 1 << 30
	procsPerHugeScan  = 4
)

// scanLimits is how many scans of each kind may run at once.
type scanLimits struct {
	usual   int64
	reserve int64 // beyond usual, for a client that has none running
	huge    int64
}

func scanLimitsFor(procs, memoryBytes int64, shared bool) scanLimits {
	most := max(baseScans, min(procs+1, memoryBytes/budgetPerScan))
	huge := max(1, min(procs/procsPerHugeScan, memoryBytes/budgetPerHugeScan))
	if shared {
		return scanLimits{usual: min(procs, most-1), reserve: 1, huge: huge}
	}
	return scanLimits{usual: most, huge: huge}
}
