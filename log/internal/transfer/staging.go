package transfer

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/system/durable"
	"kalamlog.dev/kalam/log/internal/fileio"
	"kalamlog.dev/kalam/log/internal/layout"
	"kalamlog.dev/kalam/log/internal/segment"
	"kalamlog.dev/kalam/log/internal/types"
)

// The directory of a replica that is being received is segments.incoming. When the replica is
// complete, the directory is renamed to segments.incoming.<index>, and no later transfer changes it:
// Raft may have accepted the snapshot that refers to it.
const (
	stagedSegments = "segments"
	stagedState    = "state"  // has the pieces
	stagedList     = "pieces" // their order
)

// staging keeps the files of a replica until they are installed. Not safe for concurrent use.
type staging struct {
	segments *segment.Staging
	fs       vfs.FS
	dir      string

	// What this process has received or verified. Files of an earlier process are verified first.
	pieces  map[piece]bool
	offered types.Index // of the last offer
}

func newStaging(fs vfs.FS, live *segment.Store) *staging {
	dir := live.Dir() + layout.IncomingSuffix
	return &staging{fs: fs, dir: dir, segments: segment.NewStaging(live, fs.PathJoin(dir, stagedSegments)), pieces: map[piece]bool{}}
}

// completeDir returns the directory of the complete replica at an index.
func (s *staging) completeDir(index types.Index) string {
	return s.dir + "." + strconv.FormatUint(uint64(index), 10)
}

// completed lists the complete replicas, the newest first.
func (s *staging) completed() ([]types.Index, error) {
	names, err := s.fs.List(s.fs.PathDir(s.dir))
	var indexes []types.Index
	for _, name := range names {
		digits, ok := strings.CutPrefix(name, s.fs.PathBase(s.dir)+".")
		if n, err := strconv.ParseUint(digits, 10, 64); ok && err == nil {
			indexes = append(indexes, types.Index(n))
		}
	}
	slices.Sort(indexes)
	slices.Reverse(indexes)
	return indexes, err
}

// prepare keeps or links what this node has of o, removes all other staged files, and returns what
// is missing.
func (s *staging) prepare(ctx context.Context, o *offer) (w offerReply, err error) {
	completed, err := s.completed()
	if err != nil || slices.Contains(completed, o.Index) {
		return offerReply{Complete: true}, err
	}
	s.offered = o.Index
	if err := errors.Join(s.fs.MkdirAll(s.fs.PathJoin(s.dir, stagedSegments), 0o755), s.fs.MkdirAll(s.fs.PathJoin(s.dir, stagedState), 0o755)); err != nil {
		return w, err
	}
	var dirs []string
	for _, index := range completed {
		dirs = append(dirs, s.fs.PathJoin(s.completeDir(index), stagedSegments))
	}
	staged, err := s.segments.Prepare(ctx, o.Ranges, dirs)
	if err != nil {
		return w, err
	}
	for i, one := range staged {
		w.From = append(w.From, one.Missing)
		if one.Uncompared {
			w.Uncompared = append(w.Uncompared, i)
		}
		if one.Differed {
			w.differed = append(w.differed, o.Ranges[i].Partition)
		}
	}
	w.Pieces, err = s.missingPieces(ctx, o, completed)
	return w, err
}

// missingPieces returns the positions of the pieces that have to be sent, and removes the pieces
// that o does not have.
func (s *staging) missingPieces(ctx context.Context, o *offer, completed []types.Index) (missing []int, err error) {
	dir, offered, have := s.fs.PathJoin(s.dir, stagedState), map[string]bool{}, map[piece]bool{}
	for i, p := range o.Pieces {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		switch {
		case offered[p.Sum]:
		case s.pieces[p] || s.findPiece(dir, p, completed):
			have[p] = true
		default:
			missing = append(missing, i)
		}
		offered[p.Sum] = true
	}
	s.pieces = have
	names, err := s.fs.List(dir)
	for _, name := range names {
		if !offered[name] {
			err = errors.Join(err, s.fs.Remove(s.fs.PathJoin(dir, name)))
		}
	}
	return missing, err
}

// findPiece reports whether dir durably has p from an earlier process or a complete replica.
func (s *staging) findPiece(dir string, p piece, completed []types.Index) bool {
	path := s.fs.PathJoin(dir, p.Sum)
	for _, index := range completed {
		_ = s.fs.Link(s.fs.PathJoin(s.completeDir(index), stagedState, p.Sum), path) // if it has one
	}
	if _, err := readPiece(s.fs, dir, p); err != nil {
		return false
	}
	f, err := s.fs.Open(path)
	return err == nil && errors.Join(f.Sync(), f.Close()) == nil
}

// receive reads what w asks for and makes the replica complete. After an error, what was read until
// then is kept for the next offer.
func (s *staging) receive(in *bufio.Reader, o *offer, w offerReply) error {
	err, syncErr := s.segments.Receive(in, o.Ranges, w.From)
	if syncErr != nil {
		return errors.Join(syncErr, s.discard())
	}
	for _, i := range w.Pieces {
		if err == nil {
			err = s.receivePiece(in, o.Pieces[i])
		}
	}
	if err != nil {
		return err
	}
	return s.complete(o)
}

func (s *staging) receivePiece(in io.Reader, p piece) error {
	data := make([]byte, p.Bytes)
	if _, err := io.ReadFull(in, data); err != nil {
		return err
	}
	if pieceOf(data) != p {
		return errPiece
	}
	if err := fileio.ReplaceFile(s.fs, s.fs.PathJoin(s.dir, stagedState, p.Sum), data); err != nil {
		return err
	}
	s.pieces[p] = true
	return nil
}

// complete makes all names durable, those of removed files too, and renames the directory.
func (s *staging) complete(o *offer) error {
	list, err := json.Marshal(o.Pieces)
	if err = errors.Join(err, s.segments.SyncNames(o.Ranges, s.fs.PathJoin(s.dir, stagedState))); err != nil {
		return err
	}
	if err := fileio.ReplaceFile(s.fs, s.fs.PathJoin(s.dir, stagedList), list); err != nil {
		return err
	}
	if err := s.fs.Rename(s.dir, s.completeDir(o.Index)); err != nil {
		return err
	}
	s.segments.Reset()
	clear(s.pieces)
	return durable.SyncDir(s.fs, s.fs.PathDir(s.dir))
}

// discard removes the replica that is not complete.
func (s *staging) discard() error {
	s.segments.Reset()
	clear(s.pieces)
	return fileio.RemoveAll(s.fs, s.dir)
}

// sweep removes the replicas that are not newer than the durable state, which Raft will never
// install. It reports whether any is left.
func (s *staging) sweep(durable types.Index) (left bool, err error) {
	completed, err := s.completed()
	for _, index := range completed {
		if index <= durable {
			err = errors.Join(err, fileio.RemoveAll(s.fs, s.completeDir(index)))
		}
	}
	if s.offered <= durable {
		err = errors.Join(err, s.discard())
	}
	return s.offered > durable || len(completed) > 0 && completed[0] > durable, err
}
