package main

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
)

var (
	errTagTaken = errors.New("the tag is already published with other content")

	login = remote.WithAuthFromKeychain(authn.DefaultKeychain)
)

// artifact is what one tag will name.
type artifact struct {
	tag      name.Tag
	digest   v1.Hash
	manifest remote.Taggable
	blobs    []v1.Layer // those that the client cannot find through the manifest
}

// push sets no tag until everything is uploaded and, without replace, every tag is known to be free.
func push(all []artifact, replace bool) error {
	steps := []func(artifact) error{artifact.checkEarly, artifact.upload, artifact.checkTag, artifact.setTag}
	if replace {
		steps = []func(artifact) error{artifact.upload, artifact.setTag}
	}
	for _, step := range steps {
		for _, a := range all {
			err := step(a)
			if code := status(err); code == http.StatusUnauthorized || code == http.StatusForbidden {
				return fmt.Errorf("%s: %w: run `docker login %s` as a user who may push", a.tag, err, a.tag.RegistryStr())
			}
			if err != nil {
				return fmt.Errorf("%s: %w", a.tag, err)
			}
		}
	}
	return nil
}

// checkEarly avoids a useless upload. It ignores other errors, because a registry may deny access to a
// repository that does not exist yet.
func (a artifact) checkEarly() error {
	if err := a.checkTag(); errors.Is(err, errTagTaken) {
		return err
	}
	return nil
}

func (a artifact) checkTag() error {
	served, err := remote.Get(a.tag, login)
	switch {
	case status(err) == http.StatusNotFound:
		return nil
	case err == nil && served.Digest != a.digest:
		return fmt.Errorf("%w (%s): raise the version, or overwrite it with REPLACE=1", errTagTaken, served.Digest)
	}
	return err
}

func (a artifact) upload() error {
	for _, blob := range a.blobs {
		if err := remote.WriteLayer(a.tag.Context(), blob, login); err != nil {
			return err
		}
	}
	return remote.Push(a.tag.Context().Digest(a.digest.String()), a.manifest, login)
}

// setTag also reads the tag back.
func (a artifact) setTag() error {
	if err := remote.Push(a.tag, a.manifest, login); err != nil {
		return err
	}
	served, err := remote.Get(a.tag, login)
	if err == nil && served.Digest != a.digest {
		return fmt.Errorf("pushed %s, but the registry serves %s: check who else pushes this tag", a.digest, served.Digest)
	}
	return err
}

// status returns the HTTP status of a registry's refusal, or 0.
func status(err error) int {
	if refusal, ok := errors.AsType[*transport.Error](err); ok {
		return refusal.StatusCode
	}
	return 0
}
