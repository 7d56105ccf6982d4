package loader

import (
	"encoding/binary"
	"encoding/json"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"kalamlog.dev/kalam/api/wire"
)

// journalAge is how long a journal is kept after its last use.
const journalAge = 90 * 24 * time.Hour

// journal records which rows of one file have been written to one table. It is a local file of JSON
// lines: the header, then an entry before and after each request. It holds hashes of rows, never their
// values.
type journal struct {
	journalHeader
	path    string
	entries []entry
	ascii   []uint64 // as in survey; nil for a journal that was read

	mu   sync.Mutex // guards file and err
	file *os.File   // nil if nothing is recorded
	err  error      // of the first append that failed
}

type journalHeader struct {
	Salt       string         `json:"salt"`       // of the idempotency keys
	Generation int            `json:"generation"` // of the keys: it grows when written rows have been deleted
	File       string         `json:"file"`       // absolute path and sheet or path to the rows; "" for standard input
	Content    uint64         `json:"content"`    // hash of the file's bytes and its section
	Dialect    string         `json:"dialect"`    // the encoding, separator and quote that the options give
	Encoding   string         `json:"encoding"`   // given or detected
	ASCII      uint64         `json:"ascii"`      // hash of the ASCII characters of all rows
	Rows       int            `json:"rows"`       // in the file
	Reading    interpretation `json:"reading"`    // of the written rows
	Head       []uint64       `json:"head"`       // hashes of the first rows
	Likenesses []uint64       `json:"likenesses"` // of the first rows
	User       string         `json:"user"`       // of the last run; idempotency keys hold for one user
}

// entry is the outcome of one request, or a request whose outcome is not known.
type entry struct {
	Key        string                      `json:"key"`                  // without the generation, unless rows were written
	Pending    bool                        `json:"pending,omitempty"`    // the rows of Runs may or may not have been written
	Generation int                         `json:"generation,omitempty"` // of the first key of a pending request
	Runs       []run                       `json:"runs,omitempty"`
	Offsets    map[string]wire.OffsetRange `json:"offsets,omitempty"`  // of the rows of Runs, by partition
	Rejected   []uint64                    `json:"rejected,omitempty"` // hashes of the rows that were set aside
	Rejects    string                      `json:"rejects,omitempty"`  // identity of the table that has them
}

// run is consecutive rows of a file.
type run struct {
	First  int    `json:"first"`  // place in the file, from 0
	Hashes []byte `json:"hashes"` // eight bytes for each row
}

func (r *run) hashes() []uint64 {
	hashes := make([]uint64, len(r.Hashes)/8)
	for i := range hashes {
		hashes[i] = binary.LittleEndian.Uint64(r.Hashes[8*i:])
	}
	return hashes
}

// add records the row at a place of the file as written.
func (e *entry) add(place int, hash uint64) {
	if n := len(e.Runs); n == 0 || e.Runs[n-1].First+len(e.Runs[n-1].Hashes)/8 != place {
		e.Runs = append(e.Runs, run{First: place})
	}
	last := &e.Runs[len(e.Runs)-1]
	last.Hashes = binary.LittleEndian.AppendUint64(last.Hashes, hash)
}

func (e *entry) rows() (n int64) {
	for _, r := range e.Runs {
		n += int64(len(r.Hashes) / 8)
	}
	return n
}

func digest(text string) string { return strconv.FormatUint(xxhash.Sum64String(text), 36) }

// newJournal returns an empty journal in dir for a file whose rows have the given hashes.
func newJournal(dir, file string, hashes []uint64) *journal {
	sum := xxhash.New()
	var space [8]byte
	for _, hash := range hashes {
		_, _ = sum.Write(binary.LittleEndian.AppendUint64(space[:0], hash))
	}
	salt := strconv.FormatUint(sum.Sum64(), 36)
	header := journalHeader{Salt: salt, File: file, Rows: len(hashes), Head: hashes[:min(len(hashes), 4)]}
	return &journal{journalHeader: header, path: filepath.Join(dir, salt)}
}

// stored returns the paths of the journals of j's table, the most recently used first.
func (j *journal) stored() []string {
	dir := filepath.Dir(j.path)
	files, _ := os.ReadDir(dir)
	used := make(map[string]time.Time)
	for _, file := range files {
		if info, err := file.Info(); err == nil {
			used[filepath.Join(dir, file.Name())] = info.ModTime()
		}
	}
	paths := slices.Sorted(maps.Keys(used))
	slices.SortStableFunc(paths, func(a, b string) int { return used[b].Compare(used[a]) })
	return paths
}

// earlier returns the journal of an earlier run for the same file, which may have been corrected or
// extended since. It returns nil if there is none.
func (j *journal) earlier(hashes []uint64, isTaken func(salt string) bool) *journal {
	var best *journal
	most := -1
	for _, path := range j.stored() {
		other := readJournal(path, j.mayPrecede)
		if other == nil {
			continue
		}
		m := other.match(hashes)
		score := 2*m.count + choice(j.samePath(&other.journalHeader), 1)
		if (other.Salt == j.Salt || m.sameFile(j.samePath(&other.journalHeader)) || j.rereads(&other.journalHeader, m) ||
			j.converts(&other.journalHeader)) && score > most && !isTaken(other.Salt) {
			best, most = other, score
		}
	}
	return best
}

// previous returns the journal of the last load from j's path, or else that of the last load into
// the table if it is unfinished or of a single row that j's file shares. It returns nil if
// there is neither.
func (j *journal) previous() *journal {
	paths := j.stored()
	for _, path := range paths {
		if other := readJournal(path, j.samePath); other != nil {
			return other
		}
	}
	if len(paths) > 0 {
		if last := readJournal(paths[0], func(*journalHeader) bool { return true }); last != nil &&
			(last.unfinished() || last.Rows == 1 && j.mayPrecede(&last.journalHeader)) {
			return last
		}
	}
	return nil
}

func (j *journal) unfinished() bool {
	done := 0
	for _, e := range j.entries {
		done += choice(!e.Pending, int(e.rows())+len(e.Rejected))
	}
	return done < j.Rows
}

func (j *journal) samePath(h *journalHeader) bool { return j.File != "" && h.File == j.File }

func (j *journal) setSalt(salt string) {
	j.Salt, j.path = salt, filepath.Join(filepath.Dir(j.path), salt)
}

// rereads reports whether the file is the one that h records, even if its cells are now read
// differently: it has the same bytes, or the same path, some of the rows and other options.
func (j *journal) rereads(h *journalHeader, m *match) bool {
	return h.Content == j.Content || j.samePath(h) && h.Dialect != j.Dialect && m.count > 0
}

// converts reports whether the file has another encoding than the one that h records, and begins
// with the same rows apart from the characters that are not ASCII.
func (j *journal) converts(h *journalHeader) bool {
	return h.Encoding != j.Encoding && h.Rows > 0 && h.Rows <= len(j.ascii) && j.ascii[h.Rows-1] == h.ASCII
}

func (j *journal) mayPrecede(h *journalHeader) bool {
	return h.Salt == j.Salt || h.Content == j.Content || j.samePath(h) || j.converts(h) ||
		slices.ContainsFunc(h.Head, func(hash uint64) bool { return slices.Contains(j.Head, hash) })
}

// readJournal returns the journal at path if it can be read and wanted accepts its header. A last
// line that a crash has cut off is ignored.
func readJournal(path string, wanted func(*journalHeader) bool) *journal {
	file, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer file.Close()
	j := &journal{path: path}
	decoder := json.NewDecoder(file)
	if decoder.Decode(&j.journalHeader) != nil || j.Salt != filepath.Base(path) || !wanted(&j.journalHeader) {
		return nil
	}
	seen := make(map[string]bool) // concurrent runs may both record a part
	pending := make(map[string]entry)
	for {
		var e entry
		if decoder.Decode(&e) != nil {
			break
		}
		if e.Pending {
			pending[e.Key] = e
			continue
		}
		delete(pending, e.Key[:strings.LastIndexByte(e.Key, '/')+1])
		if !seen[e.Key] {
			j.entries, seen[e.Key] = append(j.entries, e), true
		}
	}
	for _, key := range slices.Sorted(maps.Keys(pending)) {
		j.entries = append(j.entries, pending[key])
	}
	return j
}

// begin replaces the stored journal by j, and opens it for record.
func (j *journal) begin() error {
	if err := os.MkdirAll(filepath.Dir(j.path), 0o700); err != nil {
		return err
	}
	file, err := os.CreateTemp(filepath.Dir(j.path), "new")
	if err != nil {
		return err
	}
	j.file = file
	j.record(j.journalHeader)
	for _, e := range j.entries {
		j.record(e)
	}
	if j.err == nil {
		j.err = os.Rename(file.Name(), j.path)
	}
	return j.err
}

// record appends a line. It is safe for concurrent use, and end returns its error.
func (j *journal) record(line any) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.file != nil && j.err == nil {
		j.err = json.NewEncoder(j.file).Encode(line)
	}
}

// end closes the journal.
func (j *journal) end() error {
	if j.file == nil {
		return nil
	}
	defer j.file.Close()
	if j.err != nil {
		return j.err
	}
	return j.file.Sync()
}

// expireJournals removes the journals and empty folders below dir that were last used before a time.
func expireJournals(dir string, before time.Time) {
	_ = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if info, err := d.Info(); err == nil && info.ModTime().Before(before) {
			_ = os.Remove(path)
		}
		return nil
	})
}
