package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/moby/buildkit/solver/pb"
	"github.com/opencontainers/go-digest"
)

// builder executes the steps of a plan. All states of a stage share one directory, which each step
// modifies in place, so a plan that continues from an earlier state of a stage is rejected.
type builder struct {
	context string
	out     string
	images  pairs
	caches  pairs

	work   string            // temporary directory; the last stage's upper layer is in out
	states map[string]string // result directory by step digest
	stages int
}

// image returns the directory of a base image. The flag may omit the image's registry and tag.
func (b *builder) image(ref string) (dir string, ok bool) {
	for name, dir := range b.images {
		if ref == name || strings.HasSuffix(ref, "/"+name) {
			return dir, true
		}
	}
	return "", false
}

// build executes all steps. The last element of steps only identifies the result.
func (b *builder) build(ctx context.Context, steps [][]byte) (err error) {
	if b.work, err = os.MkdirTemp(filepath.Dir(b.out), "build-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.clean()) }()
	ops := make([]*pb.Op, len(steps))
	for i, raw := range steps {
		ops[i] = new(pb.Op)
		if err := ops[i].UnmarshalVT(raw); err != nil {
			return err
		}
	}
	last := ops[len(ops)-1].Inputs[0].Digest
	for i, op := range ops[:len(ops)-1] {
		id := string(digest.FromBytes(steps[i]))
		inputs := make([]string, len(op.Inputs))
		for n, in := range op.Inputs {
			if inputs[n] = b.states[in.Digest]; inputs[n] == "" {
				return errors.New("a step goes on from a state that another has changed")
			}
		}
		if err := b.step(ctx, op, id, inputs, reaches(ops, steps, last, id)); err != nil {
			return err
		}
		if _, source := op.Op.(*pb.Op_Source); !source {
			delete(b.states, op.Inputs[0].Digest)
		}
	}
	return nil
}

// reaches reports whether result derives from the step id through a chain of first inputs.
func reaches(ops []*pb.Op, steps [][]byte, result, id string) bool {
	for result != id {
		i := slices.IndexFunc(steps, func(raw []byte) bool { return string(digest.FromBytes(raw)) == result })
		if len(ops[i].Inputs) == 0 {
			return false
		}
		result = ops[i].Inputs[0].Digest
	}
	return true
}

func (b *builder) step(ctx context.Context, op *pb.Op, id string, inputs []string, final bool) (err error) {
	switch o := op.Op.(type) {
	case *pb.Op_Source:
		b.states[id], err = b.source(ctx, o.Source, final)
		return err
	case *pb.Op_Exec:
		b.states[id] = inputs[0]
		return b.exec(ctx, o.Exec, inputs[0])
	case *pb.Op_File:
		b.states[id] = inputs[0]
		for _, a := range o.File.Actions {
			if a.Input > 0 && int(a.Input) < len(inputs) {
				return errors.New("a step that changes another input than its first cannot be done here")
			}
			if err := b.file(ctx, a, inputs); err != nil {
				return err
			}
		}
		return nil
	default:
		return fmt.Errorf("a step of type %T cannot be done here", o)
	}
}

// source returns a directory with the files of a base image or of the build context. Steps write to
// a layer above the base image. For the last stage, this layer is in out.
func (b *builder) source(ctx context.Context, s *pb.SourceOp, final bool) (string, error) {
	if s.Identifier == "local://context" {
		dir := filepath.Join(b.work, "context")
		return dir, copyContext(b.context, dir)
	}
	base, ok := b.image(strings.TrimPrefix(s.Identifier, "docker-image://"))
	if !ok {
		return "", fmt.Errorf("%s: give its files with -image", s.Identifier)
	}
	b.stages++
	stage := filepath.Join(b.work, fmt.Sprint("stage-", b.stages))
	upper := filepath.Join(stage, "upper")
	if final {
		upper = b.out
	}
	root, scratch := filepath.Join(stage, "root"), filepath.Join(stage, "scratch")
	for _, dir := range []string{root, scratch, upper} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return "", err
		}
	}
	layers := fmt.Sprintf("lowerdir=%s,upperdir=%s,workdir=%s", base, upper, scratch)
	if err := syscall.Mount("overlay", root, "overlay", 0, layers); err != nil {
		return "", fmt.Errorf("mount %s: %w", layers, err)
	}
	return root, nil
}

// exec runs a command in root, with the mounts of its step.
func (b *builder) exec(ctx context.Context, e *pb.ExecOp, root string) error {
	var mounted []string
	defer func() {
		for _, dir := range slices.Backward(mounted) {
			_ = syscall.Unmount(dir, syscall.MNT_DETACH) // clean reports remaining mounts
		}
	}()
	bind := func(from, to string) error {
		to = filepath.Join(root, to)
		if err := os.MkdirAll(to, 0o755); err != nil {
			return err
		}
		if err := syscall.Mount(from, to, "", syscall.MS_BIND|syscall.MS_REC, ""); err != nil {
			return fmt.Errorf("mount %s: %w", to, err)
		}
		mounted = append(mounted, to)
		return nil
	}
	for _, m := range e.Mounts {
		switch dir := b.caches[strings.TrimPrefix(m.CacheOpt.GetID(), "/")]; {
		case m.Dest == "/":
		case m.MountType == pb.MountType_CACHE && dir != "":
			if err := bind(dir, m.Dest); err != nil {
				return err
			}
		default:
			return fmt.Errorf("a mount of %q at %s: give what it shows with -cache", m.CacheOpt.GetID(), m.Dest)
		}
	}
	if err := errors.Join(bind("/dev", "dev"), bind("/proc", "proc")); err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, e.Meta.Args[0], e.Meta.Args[1:]...)
	cmd.Path = e.Meta.Args[0]
	cmd.Err = nil                                           // the program is resolved inside root
	cmd.Env = append([]string{"HOME=/root"}, e.Meta.Env...) // as container engines do
	cmd.Dir, cmd.Stdout, cmd.Stderr = e.Meta.Cwd, os.Stderr, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Chroot: root}
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s: %w", strings.Join(e.Meta.Args, " "), err)
	}
	return nil
}

// clean removes the temporary directory if it contains no mounts.
func (b *builder) clean() error {
	for n := range b.stages {
		if err := syscall.Unmount(filepath.Join(b.work, fmt.Sprint("stage-", n+1), "root"), 0); err != nil {
			return fmt.Errorf("%s is left behind: %w", b.work, err)
		}
	}
	return os.RemoveAll(b.work)
}
