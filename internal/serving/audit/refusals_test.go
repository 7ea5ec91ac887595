package audit

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestShortened(t *testing.T) {
	long := "x" + strings.Repeat("é", 1<<16)
	r := &Record{
		User: long, Address: long, Result: long, TargetUser: long, Role: long, Action: long,
		Keys: slices.Repeat([]Key{{Put, long, long}}, 100), PeerURLs: slices.Repeat(URLs{"http://u:1234" + long + "@h", "http://h"}, 100),
	}
	line, err := json.Marshal(shortened(r))
	must(t, err)
	if text := string(line); len(text) > 8<<10 || !strings.Contains(text, `"truncated":true,"keys_omitted":92`) ||
		strings.Contains(text, "base64") || strings.Contains(text, "1234") {
		t.Errorf("%d bytes: %s", len(text), text)
	}
	if r.Keys[0].Key != long || shortened(&Record{Keys: []Key{{Key: "a"}}}).Truncated {
		t.Error("changed the original, or marked a short record")
	}
}

func TestRefusalsAreBoundedAndCounted(t *testing.T) {
	var f refusals
	now := time.Now()
	from := func(host int) *Record { return &Record{Method: "Put", Address: fmt.Sprintf("host%d:%d", host, host+1)} }
	flood := func(hosts int) (bytes int) {
		const requests = 20_000
		seen := 0
		for i := range requests {
			if r := from(i % hosts); f.admit(r, now) {
				line, err := json.Marshal(r)
				must(t, err)
				seen, bytes = seen+1, bytes+len(line)
			}
		}
		summaries := f.takeSummaries()
		for _, s := range summaries {
			seen += s.Suppressed
		}
		if seen != requests || len(summaries) > maxSummaries+1 {
			t.Errorf("%d of %d requests are accounted for, with %d summaries", seen, requests, len(summaries))
		}
		return bytes
	}
	if bytes := flood(1); bytes > clientRefusalBytes+1<<10 || !f.admit(from(1), now) {
		t.Errorf("one client wrote %d bytes, or silenced another", bytes)
	}
	if bytes := flood(10_000); bytes > allRefusalBytes {
		t.Errorf("many clients wrote %d bytes", bytes)
	}
	if !f.admit(from(0), now.Add(refusalWindow)) {
		t.Error("nothing is written in the next window")
	}
}
