package raftstore

import (
	"fmt"
	"strings"
	"syscall"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log/internal/fileio"
)

// PanicError converts a value recovered from a dragonboat panic during startup into an error that
// tells the operator what to do.
func (s *Store) PanicError(r any) error {
	if s.checkErr != nil {
		return s.checkErr
	}
	if e := diskError(r); e != nil {
		return e
	}
	return &fileio.CorruptionError{Path: s.fs.lastOpened(s.options.Dir), Err: fmt.Errorf("the raft log cannot be read: %s; if this node has peers, "+
		"replace it with \"kalam cluster replace %d\", else restore a backup", PanicText(r), s.options.Replica.Node)}
}

// diskError returns an error if the disk or the operating system caused the panic, and nil
// otherwise. Such a failure must not be reported as corruption, because the files must not be
// removed.
func diskError(r any) error {
	text := PanicText(r)
	for _, e := range []syscall.Errno{syscall.ENOSPC, syscall.EDQUOT, syscall.EIO, syscall.EROFS, syscall.EACCES, syscall.EPERM, syscall.EMFILE, syscall.ENFILE, syscall.ENOTSUP, syscall.ENOSYS, syscall.EFBIG} {
		if !strings.Contains(text, e.Error()) {
			continue
		}
		if e == syscall.ENOSPC || e == syscall.EDQUOT {
			return problem.New(problem.DiskFull, "the disk is too full to open the raft log").
				WithHint("free about %d MiB", StartupBytes>>20).Because(e)
		}
		return fmt.Errorf("open raft log: %s: %w", text, e)
	}
	return nil
}

// PanicText returns the message of a value recovered from a dragonboat panic, without the stack
// trace.
func PanicText(r any) string { return firstLine(fmt.Sprint(r)) }
