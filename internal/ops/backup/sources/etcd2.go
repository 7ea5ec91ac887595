package sources

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/ops/client/v2client"
	"theseus/internal/statemachine/machine"
	"theseus/internal/statemachine/member"
	"theseus/internal/statemachine/mvcc"
	"theseus/internal/storage/backend"
)

// Etcd2 is the source of a cluster at the version of etcd 2, which has v2 data only and
// may have no gRPC API. Its snapshot is a database that holds nothing but the cluster version.
type Etcd2 struct {
	Client   v2client.Client
	versions v2client.Versions
}

// ClusterVersion asks the member for its versions, and must be called first. Without a response it returns "".
func (s *Etcd2) ClusterVersion(ctx context.Context) string {
	s.versions, _ = s.client(s.Client.Endpoint).Versions(ctx)
	return s.versions.Cluster
}

// URL returns an endpoint with a scheme, which is http by default.
func URL(endpoint string) string {
	if !strings.Contains(endpoint, "://") {
		return "http://" + endpoint
	}
	return endpoint
}

func (s *Etcd2) client(endpoint string) v2client.Client {
	c := s.Client
	c.Endpoint = URL(endpoint)
	return c
}

// confirm reads through the quorum. A refused login is left for the reader of the keys to report.
func (s *Etcd2) confirm(ctx context.Context) error {
	read := v2client.KeyRequest(http.MethodGet, "/", url.Values{"quorum": {"true"}})
	reply, err := s.client(s.Client.Endpoint).DoAsRoot(ctx, read)
	if err == nil && reply.Status >= http.StatusInternalServerError {
		return reply.Unexpected()
	}
	return err
}

// Status implements backup.Source.
func (s *Etcd2) Status(ctx context.Context, endpoint string) (*clientv3.StatusResponse, error) {
	st, err := s.client(endpoint).Status(ctx)
	if err != nil {
		return nil, err
	}
	return &clientv3.StatusResponse{Header: &pb.ResponseHeader{ClusterId: st.ClusterID, MemberId: st.ID}, RaftTerm: st.Term, Version: s.versions.Server}, nil
}

// Identify is an [Identify] for members without gRPC.
func (s *Etcd2) Identify(ctx context.Context, endpoint string) (*pb.ResponseHeader, error) {
	anonymous := Etcd2{Client: v2client.Client{HTTP: s.Client.HTTP}}
	st, err := anonymous.Status(ctx, endpoint)
	if err != nil {
		return nil, err
	}
	return st.Header, nil
}

// MemberList implements backup.Source.
func (s *Etcd2) MemberList(ctx context.Context, _ ...clientv3.OpOption) (*clientv3.MemberListResponse, error) {
	st, err := s.client(s.Client.Endpoint).Status(ctx)
	return &clientv3.MemberListResponse{Members: st.V3Members()}, err
}

// HashKV implements backup.Source. There are no v3 keys to hash.
func (s *Etcd2) HashKV(context.Context, string, int64) (*clientv3.HashKVResponse, error) {
	return nil, rpctypes.ErrNotCapable
}

// Snapshot implements backup.Source.
func (s *Etcd2) Snapshot(context.Context) (_ io.ReadCloser, err error) {
	dir, err := os.MkdirTemp("", "theseus-backup-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	b, err := backend.Open(backend.Options{Path: filepath.Join(dir, "db"), NoSync: true, Fatal: backend.ReturnErrors})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, b.Close()) }()
	b.Begin()
	if err = b.CreateBuckets(mvcc.Bucket, machine.BucketMeta, member.BucketCluster); err == nil {
		b.Put(member.BucketCluster, []byte(member.VersionKey), []byte(s.versions.Cluster))
	}
	b.End()
	if err != nil {
		return nil, err
	}
	shot, err := b.Snapshot()
	if err != nil {
		return nil, err
	}
	var image bytes.Buffer
	_, err = shot.WriteTo(&image)
	sum := sha256.Sum256(image.Bytes())
	image.Write(sum[:])
	return io.NopCloser(&image), errors.Join(err, shot.Close())
}
