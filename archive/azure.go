package archive

import (
	"context"
	"encoding/base64"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// azureWriter is writerKey where names have no dash.
const azureWriter = "X-Ms-Meta-Theseuswriter"

// container keeps each object as a blob in a container of Azure Blob Storage, by its REST API.
type container struct {
	base   string // URL of the container
	name   string
	prefix string // of the names in the container: empty, or it ends with a slash
	scope  string // of encryption, for what is created; empty: the container's own
	service
	ready
}

// openAzure reads azblob://CONTAINER/PREFIX?endpoint=URL&encryption-scope=NAME.
func openAzure(at *url.URL) (Store, error) {
	if q := at.Query(); q.Has("sig") || strings.Contains(q.Get("endpoint"), "?") {
		return nil, errors.New("the archive's URL appears in messages, so it must not hold a SAS: set AZURE_STORAGE_SAS_TOKEN")
	}
	q, err := options(at, "endpoint", "encryption-scope")
	if err != nil {
		return nil, err
	}
	base, login, err := azureLogin(q.Get("endpoint"))
	if err != nil {
		return nil, fmt.Errorf("archive %s: %w", at, err)
	}
	return &container{base: base + "/" + url.PathEscape(at.Host), name: at.Host, prefix: folder(at), scope: q.Get("encryption-scope"), service: login}, nil
}

func (c *container) blob(name string) string {
	return c.base + (&url.URL{Path: "/" + c.prefix + name}).EscapedPath()
}

func (c *container) List(ctx context.Context, prefix string) (all []Object, err error) {
	q := url.Values{"restype": {"container"}, "comp": {"list"}, "prefix": {c.prefix + prefix}, "delimiter": {"/"}}
	for {
		var page struct {
			XMLName xml.Name `xml:"EnumerationResults"` // any other document is not an empty list
			Blobs   struct {
				Blob []struct {
					Name       string
					Properties struct {
						Size     int64  `xml:"Content-Length"`
						Type     string `xml:"ResourceType"`
						Modified string `xml:"Last-Modified"`
					}
				}
				BlobPrefix []struct{ Name string }
			}
			NextMarker string
		}
		a, err := c.do(ctx, http.MethodGet, c.base+"?"+strings.ReplaceAll(q.Encode(), "+", "%20"), nil, nil)
		if err == nil {
			err = errors.Join(xml.NewDecoder(io.LimitReader(a.Body, maxAnswer)).Decode(&page), a.Body.Close())
		}
		if err != nil {
			return nil, fmt.Errorf("list the archive: %w", c.why(ctx, err))
		}
		for _, b := range page.Blobs.Blob {
			if b.Properties.Type != "directory" { // which stands among the prefixes, too
				modified, _ := http.ParseTime(b.Properties.Modified) // zero if the server omits it
				all = appendListed(all, prefix, strings.TrimPrefix(b.Name, c.prefix), b.Properties.Size, modified)
			}
		}
		for _, p := range page.Blobs.BlobPrefix {
			all = appendListed(all, prefix, strings.TrimPrefix(p.Name, c.prefix), 0, time.Time{})
		}
		if page.NextMarker == "" {
			return sorted(all), nil
		}
		if page.NextMarker == q.Get("marker") {
			return nil, fmt.Errorf("list the archive: %w", errSamePage)
		}
		q.Set("marker", page.NextMarker)
	}
}

func (c *container) Read(ctx context.Context, name string) (io.ReadCloser, error) {
	if err := ValidName(name); err != nil {
		return nil, err
	}
	a, err := c.do(ctx, http.MethodGet, c.blob(name), nil, nil)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", name, c.why(ctx, err))
	}
	return c.resumable(ctx, a.Body, c.blob(name), http.Header{"If-Match": {a.Header.Get("Etag")}}), nil
}

// Create has the service compare checksums, and look whether the name is free in the moment in
// which the object comes into being.
func (c *container) Create(ctx context.Context, name string, content io.ReadSeeker) error {
	return createObject(ctx, c, name, content)
}

func (c *container) writerOf(ctx context.Context, name string) (string, error) {
	o, err := c.about(ctx, name)
	return o.Get(azureWriter), err
}

// classify counts every rejection as refused, because a name that is taken has many responses:
// the blob is immutable or leased, or the caller may create but not write.
func (c *container) classify(err error) failure {
	e, _ := errors.AsType[*answerError](err)
	switch {
	case !rejected(err):
		return unavailable
	case e.code == "BlobAlreadyExists", e.code == "ConditionNotMet":
		return exists
	case e.code == "InvalidBlockList": // another writer's commit discards our blocks
		return interrupted
	}
	return refused
}

func (c *container) upload(ctx context.Context, u upload) error {
	name, writer := u.name, u.writer
	part := make([]byte, min(u.size, partBytes))
	if u.size <= partBytes {
		if err := u.read(part, 0); err != nil {
			return err
		}
		return c.put(ctx, name, nil, http.Header{"X-Ms-Blob-Type": {"BlockBlob"}, "If-None-Match": {"*"}, azureWriter: {writer}}, part)
	}
	// The parts of all who write this name lie together until one of them makes the object:
	// each names its own by itself. Those that are left the service forgets after a week.
	var list struct {
		XMLName xml.Name `xml:"BlockList"`
		Latest  []string
	}
	for at := int64(0); at < u.size; at += int64(len(part)) {
		part = part[:min(u.size-at, partBytes)]
		if err := u.read(part, at); err != nil {
			return err
		}
		id := base64.StdEncoding.EncodeToString(fmt.Appendf(nil, "%s-%05d", writer, len(list.Latest)))
		if err := c.put(ctx, name, url.Values{"comp": {"block"}, "blockid": {id}}, http.Header{}, part); err != nil {
			return err
		}
		list.Latest = append(list.Latest, id)
	}
	text, err := xml.Marshal(list)
	if err != nil {
		return err
	}
	return c.put(ctx, name, url.Values{"comp": {"blocklist"}}, http.Header{"If-None-Match": {"*"}, azureWriter: {writer}}, text)
}

func (c *container) put(ctx context.Context, name string, q url.Values, header http.Header, body []byte) error {
	md, _ := sums(body)
	header.Set("Content-MD5", md)
	if c.scope != "" {
		header.Set("X-Ms-Encryption-Scope", c.scope)
	}
	a, err := c.do(ctx, http.MethodPut, c.blob(name)+"?"+q.Encode(), header, body)
	if err == nil {
		err = a.Body.Close()
	}
	return err
}

// about is what the service tells of an object beside its content.
func (c *container) about(ctx context.Context, name string) (http.Header, error) {
	a, err := c.do(ctx, http.MethodHead, c.blob(name), nil, nil)
	if err != nil {
		return nil, err
	}
	return a.Header, a.Body.Close()
}

// Remove leaves what is locked. In an account with versions, or where what is deleted is kept for
// a while, the service keeps those as its owner has told it to.
func (c *container) Remove(ctx context.Context, name string) error {
	if err := ValidName(name); err != nil {
		return err
	}
	o, err := c.about(ctx, name)
	if err == nil {
		until, _ := http.ParseTime(o.Get("X-Ms-Immutability-Policy-Until-Date")) // zero: there is none
		switch {
		case o.Get("X-Ms-Legal-Hold") == "true":
			return &LockedError{Name: name}
		case until.After(time.Now()):
			return &LockedError{Name: name, Until: until}
		}
		var a *http.Response
		if a, err = c.do(ctx, http.MethodDelete, c.blob(name), nil, nil); err == nil {
			return a.Body.Close()
		}
	}
	switch e, _ := errors.AsType[*answerError](err); {
	case e == nil:
	case strings.HasPrefix(e.code, "BlobImmutable"): // by a policy or hold on the whole container
		return &LockedError{Name: name}
	case e.code == "LeaseIdMissing":
		return &LockedError{Name: name, Reason: "a lease"}
	case e.code == "SnapshotsPresent":
		return &LockedError{Name: name, Reason: "its blob snapshots"}
	}
	if err = c.why(ctx, err); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return fmt.Errorf("remove %s: %w", name, err)
}

// why says in our words what a request ended with, where a user has to do something.
func (c *container) why(ctx context.Context, err error) error {
	e := new(answerError)
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case !errors.As(err, &e):
		return err
	case e.code == "ContainerNotFound":
		return fmt.Errorf("container %s does not exist: create it first", c.name)
	case e.code == "BlobArchived", e.code == "BlobBeingRehydrated":
		return fmt.Errorf("%w: the blob is in the archive tier: rehydrate it with az storage blob set-tier, and wait until that is done", err)
	case e.code == "AuthenticationFailed":
		return fmt.Errorf("%w: check the account key or renew the SAS, and check this machine's clock", err)
	case e.status == http.StatusNotFound:
		return fs.ErrNotExist
	case e.status == http.StatusForbidden, e.status == http.StatusUnauthorized:
		return fmt.Errorf("%w: access needs the Storage Blob Data Contributor role on container %s, an account key, or a SAS with list, read, create "+
			"and write permissions (and delete, to prune)", err, c.name)
	}
	return err
}
