package rebuild

import (
	"bytes"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"theseus/backend"
	"theseus/machine"
)

// NoSpaceAlarms returns the keys of the NOSPACE alarms in [machine.BucketAlarm].
func NoSpaceAlarms(b *backend.Backend) (keys [][]byte, err error) {
	err = b.Scan(machine.BucketAlarm, nil, nil, func(key, _ []byte) bool {
		var alarm pb.AlarmMember
		if proto.Unmarshal(key, &alarm) == nil && alarm.Alarm == pb.AlarmType_NOSPACE {
			keys = append(keys, bytes.Clone(key))
		}
		return true
	})
	return keys, err
}
