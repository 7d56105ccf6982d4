// Command dockerfile builds an image without a container engine. It uses BuildKit to check and plan
// a Dockerfile, and executes each step in ordinary directories. It requires root for chroot and
// mounts.
//
//	unshare -m dockerfile -context . -image golang:1.26=DIR -cache ID=DIR -out DIR deployments/Dockerfile
//
// The -out directory receives the files that the last stage adds to its base image, and image.json
// receives the runtime configuration. Without -out, the Dockerfile is only checked.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/moby/buildkit/client/llb"
	"github.com/moby/buildkit/client/llb/sourceresolver"
	"github.com/moby/buildkit/frontend/dockerfile/dockerfile2llb"
	"github.com/moby/buildkit/frontend/dockerui"
	"github.com/moby/buildkit/solver/pb"
	"github.com/opencontainers/go-digest"
)

// pairs is a repeatable flag of the form NAME=VALUE.
type pairs map[string]string

func (p pairs) String() string { return "" }

func (p pairs) Set(s string) error {
	name, value, ok := strings.Cut(s, "=")
	if !ok {
		return errors.New("want NAME=VALUE")
	}
	p[name] = value
	return nil
}

func main() {
	b := builder{images: pairs{}, caches: pairs{}, states: map[string]string{}}
	args := pairs{}
	flag.Var(b.images, "image", "NAME=DIR: the files of a base image; DIR.json has how it is run, if that is there")
	flag.Var(b.caches, "cache", "ID=DIR: what a cache mount shows")
	flag.Var(args, "build-arg", "NAME=VALUE, as docker build takes it")
	flag.StringVar(&b.context, "context", ".", "the folder that is built, with its .dockerignore")
	flag.StringVar(&b.out, "out", "", "an empty folder for the result")
	flag.Parse()
	if err := run(context.Background(), &b, flag.Arg(0), args); err != nil {
		fmt.Fprintln(os.Stderr, "dockerfile:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, b *builder, file string, args map[string]string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	caps := pb.Caps.CapSet(pb.Caps.All())
	options := dockerfile2llb.ConvertOpt{
		Config: dockerui.Config{BuildArgs: args}, MetaResolver: b, LLBCaps: &caps,
		SourceMap: &llb.SourceMap{Definition: new(llb.Definition), Filename: file, Language: "Dockerfile", Data: text},
	}
	if err := check(ctx, text, options); err != nil || b.out == "" {
		return err
	}
	plan, err := dockerfile2llb.Dockerfile2LLB(ctx, text, options)
	if err != nil {
		return fmt.Errorf("plan: %w", err)
	}
	definition, err := plan.State.Marshal(ctx)
	if err != nil {
		return fmt.Errorf("plan: %w", err)
	}
	if err := b.build(ctx, definition.Def); err != nil {
		return err
	}
	config, err := json.MarshalIndent(plan.Image.Config, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(b.out, "image.json"), config, 0o644)
}

// check returns the warnings of "docker build --check" as an error.
func check(ctx context.Context, text []byte, o dockerfile2llb.ConvertOpt) error {
	found, err := dockerfile2llb.DockerfileLint(ctx, text, o)
	if err != nil {
		return err
	}
	var faults []error
	if found.Error != nil {
		faults = append(faults, errors.New(found.Error.Message))
	}
	for _, w := range found.Warnings {
		line := int32(0)
		if ranges := w.Location.GetRanges(); len(ranges) > 0 {
			line = ranges[0].GetStart().GetLine()
		}
		faults = append(faults, fmt.Errorf("line %d: %s: %s", line, w.RuleName, w.Detail))
	}
	return errors.Join(faults...)
}

// ResolveImageConfig implements llb.ImageMetaResolver. It returns a base image's runtime
// configuration.
func (b *builder) ResolveImageConfig(_ context.Context, ref string, _ sourceresolver.Opt) (string, digest.Digest, []byte, error) {
	config := []byte(`{"architecture": "amd64", "os": "linux", "config": {}, "history": [{"created_by": "-image"}]}`)
	if dir, ok := b.image(ref); ok {
		if own, err := os.ReadFile(dir + ".json"); err == nil {
			config = own
		}
	}
	return ref, "", config, nil
}
