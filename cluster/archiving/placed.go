package archiving

import (
	"bytes"
	"cmp"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"kalamlog.dev/kalam/cluster/holders"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/objstore"
)

// The calls with which the leader reads the placed groups. A holder reports errUnreadable as problem.Trimmed.
const (
	callEntries = "archive-entries" // takes an entryRange, and returns an entryBatch, encoded with gob
	callFile    = "archive-file"    // takes a wantedFile, and returns its content
)

// reachTimeout bounds a holder's wait for the entries that it is asked for.
const reachTimeout = 10 * time.Second

// entryRange is the entries of a group that follow After, up to and including To.
type entryRange struct {
	After     log.Index `json:"after"`
	To        log.Index `json:"to"`
	WithFiles bool      `json:"with_files,omitempty"`
}

// entryBatch is the beginning of an entryRange.
type entryBatch struct {
	Content []byte // of a log object
	Last    log.Index
	Files   []addedFile
}

// addedFile is a data file with the index of the entry that adds it.
type addedFile struct {
	File  wantedFile
	Index log.Index
}

// wantedFile has the fields of a manifest.File that an upload needs.
type wantedFile struct {
	Path     string `json:"path"`
	Bytes    int64  `json:"bytes"`
	Checksum []byte `json:"checksum"`
}

func (f wantedFile) file() *manifest.File {
	return &manifest.File{Path: f.Path, Bytes: f.Bytes, Checksum: f.Checksum}
}

// fromHolders calls read for this node if it serves g, and then for the other holders of g until one
// succeeds. A new replica lacks the entries before its snapshot, but an older one may still have them.
func (o *Options) fromHolders(ctx context.Context, g log.GroupID, read func(log.NodeID) error) error {
	nodes := o.peers.Of(g)
	if !o.Log.Placement().Placed().Has(g) {
		return read(o.Log.Node())
	}
	if o.Log.Placement().Served().Has(g) {
		nodes = append([]log.NodeID{o.Log.Node()}, nodes...)
	}
	var unreadable, failure error
	for _, node := range nodes {
		switch err := read(node); {
		case err == nil || ctx.Err() != nil:
			return err
		case errors.Is(err, errUnreadable), problem.Is(err, problem.Trimmed):
			unreadable = fmt.Errorf("%w: group %d on node %d: %s", errUnreadable, g, node, err.Error())
		default:
			failure = err
		}
	}
	if failure == nil && unreadable != nil {
		return unreadable
	}
	return holders.Unavailable(g, failure)
}

// fetchEntries reads the next entries of a group from a node that has them.
func (o *Options) fetchEntries(ctx context.Context, g log.GroupID, q entryRange) (batch entryBatch, err error) {
	err = o.fromHolders(ctx, g, func(node log.NodeID) (err error) {
		if node == o.Log.Node() {
			batch, err = o.readEntries(ctx, g, q)
			return err
		}
		var reply bytes.Buffer
		if err := o.peers.Copy(ctx, &reply, node, g, callEntries, q); err != nil {
			return err
		}
		batch = entryBatch{}
		return gob.NewDecoder(&reply).Decode(&batch)
	})
	return batch, err
}

// readEntries reads the next entries of a group from this node's Raft log.
func (o *Options) readEntries(ctx context.Context, g log.GroupID, q entryRange) (entryBatch, error) {
	group := log.GroupSet(0).With(g)
	if err := o.reach(ctx, log.Part{Group: g, Index: q.To}); err != nil {
		return entryBatch{}, err
	}
	batch, err := o.readApplied(g, q)
	return batch, cmp.Or(o.Log.Placement().Require(group), err) // a replica that has left looks empty
}

// reach returns when this node has applied an entry.
func (o *Options) reach(ctx context.Context, entry log.Part) error {
	group, at := log.GroupSet(0).With(entry.Group), log.PositionOf(entry)
	if err := o.Log.Placement().Require(group); err != nil || o.Log.Covers(at) {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	if _, err := o.Log.BarrierOf(ctx, group); err != nil || o.Log.Covers(at) {
		return err
	}
	return fmt.Errorf("%w: the log ends before position %s", errUnreadable, at)
}

func (o *Options) serveEntries(ctx context.Context, g log.GroupID, q entryRange, w io.Writer) error {
	batch, err := o.readEntries(ctx, g, q)
	if err != nil {
		return forLeader(err)
	}
	return gob.NewEncoder(w).Encode(batch)
}

func forLeader(err error) error {
	if errors.Is(err, errUnreadable) {
		return problem.New(problem.Trimmed, "%v", err)
	}
	return err
}

// fetchFile opens a verified data file. One from another node is buffered in a file without a name.
func (o *Options) fetchFile(ctx context.Context, f *manifest.File) (content objstore.Reader, err error) {
	table, _ := manifest.ParsePath(f.Path)
	g := o.Log.GroupOf(log.Partition{Table: table})
	err = o.fromHolders(ctx, g, func(node log.NodeID) (err error) {
		if node == o.Log.Node() {
			content, err = o.openListed(ctx, f)
		} else {
			content, err = o.download(ctx, node, g, f)
		}
		return err
	})
	return content, err
}

func (o *Options) download(ctx context.Context, node log.NodeID, g log.GroupID, f *manifest.File) (objstore.Reader, error) {
	buffer, err := os.CreateTemp(o.Dir, statusFile+".*.tmp")
	if err != nil {
		return nil, err
	}
	if err = os.Remove(buffer.Name()); err == nil {
		err = o.peers.Copy(ctx, buffer, node, g, callFile, wantedFile{Path: f.Path, Bytes: f.Bytes, Checksum: f.Checksum})
	}
	if err != nil {
		return nil, errors.Join(err, buffer.Close())
	}
	return bufferedFile{buffer, f.Bytes}, nil
}

// bufferedFile implements objstore.Reader.
type bufferedFile struct {
	*os.File
	size int64
}

func (f bufferedFile) Size() int64 { return f.size }

func (o *Options) serveFile(ctx context.Context, g log.GroupID, f wantedFile, w io.Writer) error {
	if !manifest.IsDataFile(f.Path) {
		return problem.New(problem.BadRequest, "%q is not a data file", f.Path)
	}
	if err := o.Log.Placement().Require(log.GroupSet(0).With(g)); err != nil {
		return err
	}
	content, err := o.openListed(ctx, f.file())
	if err != nil {
		return forLeader(err)
	}
	defer content.Close()
	_, err = io.Copy(w, io.NewSectionReader(content, 0, content.Size()))
	return err
}

// lacksGroups reports whether some groups can have writes that this node does not see.
func (o *Options) lacksGroups() bool { return o.Log.Placement().Served().Len() < o.Log.Groups() }

// followsReset reports whether r was written after the last reset of the time. The groups are reset one
// after another, so nodes that have different ones record slightly different times.
func (o *Options) followsReset(r run) bool {
	difference := time.UnixMicro(r.TimeReset).Sub(time.UnixMicro(o.Log.ResetAt()))
	return difference == 0 || o.Log.Placement().Placed() != 0 && difference.Abs() < log.MinTimeReset
}
