package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/moby/buildkit/solver/pb"
	"github.com/moby/patternmatcher"
	"github.com/moby/patternmatcher/ignorefile"
)

// copyContext copies the files of a directory that its .dockerignore does not exclude.
func copyContext(from, to string) error {
	var patterns []string
	ignore, err := os.Open(filepath.Join(from, ".dockerignore"))
	if err == nil {
		defer ignore.Close()
		patterns, err = ignorefile.ReadAll(ignore)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	ignored, err := patternmatcher.New(patterns)
	if err != nil {
		return err
	}
	return filepath.WalkDir(from, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name, err := filepath.Rel(from, path)
		if err != nil {
			return err
		}
		skip, err := ignored.MatchesOrParentMatches(name)
		switch {
		case err != nil:
			return err
		case name != "." && skip && d.IsDir() && !ignored.Exclusions():
			return filepath.SkipDir
		case name != "." && skip:
			return nil
		case d.IsDir():
			return os.MkdirAll(filepath.Join(to, name), 0o755)
		}
		raw, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		return os.WriteFile(filepath.Join(to, name), raw, info.Mode().Perm())
	})
}

// file copies or creates files. inputs holds the directories of the step's inputs.
func (b *builder) file(ctx context.Context, a *pb.FileAction, inputs []string) error {
	switch do := a.Action.(type) {
	case *pb.FileAction_Mkdir:
		dir := filepath.Join(inputs[0], do.Mkdir.Path)
		if err := os.MkdirAll(dir, fs.FileMode(do.Mkdir.Mode)); err != nil {
			return err
		}
		return own(dir, do.Mkdir.Owner)
	case *pb.FileAction_Copy:
		if a.SecondaryInput < 0 || int(a.SecondaryInput) >= len(inputs) || strings.ContainsAny(do.Copy.Src, "*?[") {
			return fmt.Errorf("copying %s is more than can be done here", do.Copy.Src)
		}
		return copyFiles(ctx, filepath.Join(inputs[a.SecondaryInput], do.Copy.Src), inputs[0], do.Copy)
	default:
		return fmt.Errorf("a step of type %T cannot be done here", do)
	}
}

func copyFiles(ctx context.Context, from, root string, c *pb.FileActionCopy) error {
	info, err := os.Stat(from)
	if err != nil {
		return err
	}
	to := filepath.Join(root, c.Dest)
	if strings.HasSuffix(c.Dest, "/") && !info.IsDir() {
		to = filepath.Join(to, filepath.Base(from))
	}
	if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
		return err
	}
	if info.IsDir() {
		if err := os.MkdirAll(to, 0o755); err != nil {
			return err
		}
		from += "/."
	}
	if out, err := exec.CommandContext(ctx, "cp", "-dR", "--preserve=mode,timestamps,links", from, to).CombinedOutput(); err != nil {
		return fmt.Errorf("copy %s: %w\n%s", from, err, out)
	}
	return own(to, c.Owner)
}

// own sets the owner of a file, or of a directory and its contents.
func own(path string, o *pb.ChownOpt) error {
	if o == nil {
		return nil
	}
	ids := [2]int{-1, -1} // -1 leaves an ID unchanged
	for i, who := range []*pb.UserOpt{o.User, o.Group} {
		switch by := who.GetUser().(type) {
		case nil:
		case *pb.UserOpt_ByID:
			ids[i] = int(by.ByID)
		default:
			return fmt.Errorf("%s: give the owner as numbers", path)
		}
	}
	return filepath.WalkDir(path, func(path string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return os.Lchown(path, ids[0], ids[1])
	})
}
