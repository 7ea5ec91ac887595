package facts

import (
	"bytes"
	"strconv"
)

// QuotaInMetrics returns the quota on a member's page of metrics, in bytes. etcd before 3.6 reports it only there.
// It is negative if there is no limit, and 0 if the page lacks it.
func QuotaInMetrics(page []byte) int64 {
	for line := range bytes.Lines(page) {
		if text, ok := bytes.CutPrefix(line, []byte("etcd_server_quota_backend_bytes ")); ok {
			quota, _ := strconv.ParseFloat(string(bytes.TrimSpace(text)), 64) // 0 is unknown
			if quota >= 0 && quota < 1<<63 {
				return int64(quota)
			}
			return -1
		}
	}
	return 0
}
