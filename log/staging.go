package log

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/system/durable"
	"kalamlog.dev/kalam/log/internal/fileio"
)

// The folder of a replica that is being received is segments.incoming. When the replica is
// complete, the folder is renamed to segments.incoming.<index>, and no later transfer changes it:
// Raft may have accepted the snapshot that refers to it.
const (
	incomingSuffix = ".incoming"
	stagedSegments = "segments"
	stagedState    = "state"  // has the pieces
	stagedList     = "pieces" // their order
)

// staging keeps the files of a replica until they are installed. Not safe for concurrent use.
type staging struct {
	live *store
	fs   vfs.FS
	dir  string

	// What this process has received or verified. Files of an earlier process are verified first.
	ends    map[Partition]Offset
	pieces  map[piece]bool
	offered Index // of the last offer
}

func newStaging(live *store) *staging {
	return &staging{live: live, fs: live.fs, dir: live.dir + incomingSuffix, ends: map[Partition]Offset{}, pieces: map[piece]bool{}}
}

// completeDir returns the folder of the complete replica at an index.
func (s *store) completeDir(index Index) string {
	return s.dir + incomingSuffix + "." + strconv.FormatUint(uint64(index), 10)
}

// completed lists the complete replicas, the newest first.
func (s *staging) completed() ([]Index, error) {
	names, err := s.fs.List(s.fs.PathDir(s.dir))
	var indexes []Index
	for _, name := range names {
		digits, ok := strings.CutPrefix(name, s.fs.PathBase(s.dir)+".")
		if n, isNumber := parseDigits(digits); ok && isNumber {
			indexes = append(indexes, Index(n))
		}
	}
	slices.Sort(indexes)
	slices.Reverse(indexes)
	return indexes, err
}

// segments returns a store of the staged segments. The caller closes its files.
func (s *staging) segments() *store { return s.live.sibling(s.fs.PathJoin(s.dir, stagedSegments)) }

// prepare keeps or links what this node has of o, removes all other staged files, and returns what
// is missing.
func (s *staging) prepare(ctx context.Context, o *offer) (w offerReply, err error) {
	completed, err := s.completed()
	if err != nil || slices.Contains(completed, o.Index) {
		return offerReply{Complete: true}, err
	}
	s.offered = o.Index
	target := s.segments()
	defer target.files.close()
	if err := errors.Join(s.fs.MkdirAll(target.dir, 0o755), s.fs.MkdirAll(s.fs.PathJoin(s.dir, stagedState), 0o755)); err != nil {
		return w, err
	}
	if err := s.removeOtherPartitions(target, o); err != nil {
		return w, err
	}
	for _, r := range o.Ranges {
		from, err := s.resume(ctx, target, r, completed)
		if err != nil {
			return w, fmt.Errorf("partition %d of table %d: %w", r.Partition.ID, r.Partition.Table, err)
		}
		w.From = append(w.From, from)
	}
	w.Pieces, err = s.missingPieces(ctx, o, completed)
	return w, err
}

func (s *staging) removeOtherPartitions(target *store, o *offer) error {
	offered := make(map[Partition]bool, len(o.Ranges))
	for _, r := range o.Ranges {
		offered[r.Partition] = true
	}
	ids, err := target.listPartitions()
	for _, id := range ids {
		if !offered[id] {
			delete(s.ends, id)
			err = errors.Join(err, s.fs.RemoveAll(target.partitionDir(id)))
		}
	}
	return err
}

// missingPieces returns the positions of the pieces that have to be sent, and removes the pieces
// that o does not have.
func (s *staging) missingPieces(ctx context.Context, o *offer, completed []Index) (missing []int, err error) {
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
func (s *staging) findPiece(dir string, p piece, completed []Index) bool {
	path := s.fs.PathJoin(dir, p.Sum)
	for _, index := range completed {
		_ = s.fs.Link(s.fs.PathJoin(s.live.completeDir(index), stagedState, p.Sum), path) // if it has one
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
	target := s.segments()
	defer target.files.close()
	var err error
	for i, r := range o.Ranges {
		if err == nil && w.From[i] < r.End {
			err = s.receiveRange(in, target, r, w.From[i])
		}
	}
	if failed := target.sync(); failed != nil {
		return errors.Join(failed, s.discard()) // a second sync would not report the error again
	}
	for _, i := range w.Pieces {
		if err == nil {
			err = s.receivePiece(in, o.Pieces[i])
		}
	}
	if err != nil {
		return err
	}
	return s.complete(target, o)
}

// receiveRange appends the changes of r from an offset on. It always begins a new segment, because
// the last one may be a link to a segment in use.
func (s *staging) receiveRange(in *bufio.Reader, target *store, r offeredRange, from Offset) error {
	if more, err := in.ReadByte(); err != nil || more != 1 {
		return errors.Join(io.ErrUnexpectedEOF, err)
	}
	id, err := readPartitionID(in)
	if err != nil {
		return err
	}
	p, err := target.partition(r.Partition)
	if err != nil || id != p.id {
		return errors.Join(fmt.Errorf("partition %v was sent instead of %v", id, r.Partition), err)
	}
	p.loaded, p.next = true, from
	err = p.receive(in, from == r.Start)
	if p.last() != nil {
		s.ends[id] = p.next
		_ = p.saveIndex() // an index that is missing is rebuilt from the segment
	} else if errors.Is(err, errOtherFrames) {
		s.ends[id] = 0 // the next attempt takes all of the partition from the leader
	}
	if err == nil && p.next != r.End {
		return fmt.Errorf("partition %v ends at offset %d instead of %d", id, p.next, r.End)
	}
	return err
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

// complete makes all names durable, those of removed files too, and renames the folder.
func (s *staging) complete(target *store, o *offer) error {
	tables, err := listNumbers(s.fs, target.dir, 32)
	if err != nil {
		return err
	}
	target.markFolders(target.dir, s.fs.PathJoin(s.dir, stagedState))
	for _, t := range tables {
		target.markFolders(target.tableDir(TableID(t)))
	}
	for _, r := range o.Ranges {
		target.markFolders(target.partitionDir(r.Partition))
	}
	list, err := json.Marshal(o.Pieces)
	if err = errors.Join(err, target.sync()); err != nil {
		return err
	}
	if err := fileio.ReplaceFile(s.fs, s.fs.PathJoin(s.dir, stagedList), list); err != nil {
		return err
	}
	if err := s.fs.Rename(s.dir, s.live.completeDir(o.Index)); err != nil {
		return err
	}
	clear(s.ends)
	clear(s.pieces)
	return durable.SyncDir(s.fs, s.fs.PathDir(s.dir))
}

// discard removes the replica that is not complete.
func (s *staging) discard() error {
	clear(s.ends)
	clear(s.pieces)
	return removeAll(s.fs, s.dir)
}

// sweep removes the replicas that are not newer than the durable state, which Raft will never
// install. It reports whether any is left.
func (s *staging) sweep(durable Index) (left bool, err error) {
	completed, err := s.completed()
	for _, index := range completed {
		if index <= durable {
			err = errors.Join(err, removeAll(s.fs, s.live.completeDir(index)))
		}
	}
	if s.offered <= durable {
		err = errors.Join(err, s.discard())
	}
	return s.offered > durable || len(completed) > 0 && completed[0] > durable, err
}

func removeAll(fs vfs.FS, path string) error {
	if err := fs.RemoveAll(path); err != nil && !oserror.IsNotExist(err) {
		return err
	}
	return nil
}
