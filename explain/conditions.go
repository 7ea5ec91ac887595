package explain

import "theseus/internal/ops/condition"

// findingOf lays out a condition as a finding.
func findingOf(c condition.Found) Finding {
	f := Finding{Code: string(c.Code), Who: c.Who, Text: c.Text, Figures: c.Why, Quote: c.Quote, Advice: c.Fix}
	f.What, f.Weight = severity(c.Code)
	return f
}

func severity(code condition.Code) (what string, weight float64) {
	switch code {
	case condition.SlowSyncs:
		return "disk", recorded
	case condition.ManyWatchers:
		return "watchers", recorded
	case condition.ManyLeases:
		return "leases", recorded
	}
	return "certificate", filling
}

// warningOf lays out a condition as a note.
func warningOf(c condition.Found) string {
	text := "warning: " + c.Title()
	if c.Why != "" {
		text += " (" + c.Why + ")"
	}
	return text
}
