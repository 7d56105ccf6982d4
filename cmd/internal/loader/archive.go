package loader

import (
	"archive/zip"
	"bufio"
	"bytes"
	"compress/bzip2"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"github.com/ulikunitz/xz"
)

const (
	zipMagic  = "PK\x03\x04"
	unlimited = math.MaxInt64
	maxLayers = 4 // of compression and archives around a file
)

// compression is a way in which whole files are compressed.
type compression struct {
	name  string
	magic func(head []byte) bool
	open  func(*io.SectionReader) (io.ReadCloser, error)
	fast  bool // decompressing it for every pass costs less than a temporary file
}

var compressions = []compression{
	{"gzip", begins("\x1F\x8B"), openGzip, true},
	{"zstd", begins("\x28\xB5\x2F\xFD"), func(in *io.SectionReader) (io.ReadCloser, error) {
		d, err := zstd.NewReader(in, zstd.WithDecoderConcurrency(1))
		if err != nil {
			return nil, err
		}
		return d.IOReadCloser(), nil
	}, true},
	{"bzip2", regexp.MustCompile(`^BZh[1-9](1AY&SY|\x17rE8P)`).Match, func(in *io.SectionReader) (io.ReadCloser, error) {
		return io.NopCloser(bzip2.NewReader(in)), nil
	}, false},
	{"xz", begins("\xFD7zXZ\x00"), func(in *io.SectionReader) (io.ReadCloser, error) {
		if !hasXZFooter(in) { // the library takes the end of a block for the end of the file
			return nil, io.ErrUnexpectedEOF
		}
		plain, err := xz.NewReader(bufio.NewReader(in))
		return io.NopCloser(plain), err
	}, false},
}

// hasXZFooter reports whether a file ends with the footer of an xz stream, apart from padding.
func hasXZFooter(in *io.SectionReader) bool {
	block, end := make([]byte, 32<<10), in.Size()
	for end > 0 {
		from := max(end-int64(len(block)), 0)
		n, _ := in.ReadAt(block[:end-from], from) // decompressing repeats the error
		if end = from + int64(len(bytes.TrimRight(block[:n], "\x00"))); end > from {
			break
		}
	}
	var footer [12]byte
	_, err := in.ReadAt(footer[:], end-int64(len(footer)))
	return err == nil && string(footer[10:]) == "YZ" && binary.LittleEndian.Uint32(footer[:]) == crc32.ChecksumIEEE(footer[4:10])
}

func begins(magic string) func([]byte) bool {
	return func(head []byte) bool { return bytes.HasPrefix(head, []byte(magic)) }
}

func (c *compression) damaged(err error) error {
	return fmt.Errorf("the %s data is damaged or incomplete: %s", c.name, err.Error())
}

// decompressed names the compression in the errors of a reader.
type decompressed struct {
	io.Reader
	packed *compression
}

// Read implements io.Reader.
func (d decompressed) Read(p []byte) (int, error) {
	n, err := d.Reader.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		err = d.packed.damaged(err)
	}
	return n, err
}

// unpack removes compression and archives, and returns the first bytes of what is inside.
func (f *file) unpack(notes *notes) ([]byte, error) {
	limit := max(256<<20, 100*f.size) // for formats that are compressed themselves
	for range 2 * maxLayers {
		first, err := head(f.open)
		if err != nil {
			return nil, err
		}
		at := slices.IndexFunc(compressions, func(c compression) bool { return c.magic(first) })
		nested := at >= 0 || bytes.HasPrefix(first, []byte("PAR1")) || bytes.HasPrefix(first, []byte(zipMagic))
		switch {
		case f.packed != nil && nested:
			err = f.decompress(limit)
		case f.packed != nil && !f.packed.fast:
			err = f.decompress(unlimited)
		case at >= 0:
			f.packed = &compressions[at]
			f.name = withoutCompression(f.name)
		case bytes.HasPrefix(first, []byte(zipMagic)):
			var workbook bool
			if workbook, err = f.unzip(limit, notes); workbook {
				return first, nil
			}
		default:
			return first, nil
		}
		if err != nil {
			return nil, err
		}
	}
	return nil, errors.New("it is compressed too many times over: decompress it first")
}

func (f *file) decompress(limit int64) error {
	s, err := f.open()
	if err != nil {
		return err
	}
	defer s.close()
	return f.spool(s, limit)
}

// unzip replaces a zip archive by its only file, unless the archive is a workbook.
func (f *file) unzip(limit int64, notes *notes) (workbook bool, err error) {
	archive, err := zip.NewReader(f.data, f.size)
	if err != nil {
		return false, fmt.Errorf("the zip archive or workbook is damaged or incomplete: %w", err)
	}
	var names []string
	var member *zip.File
	for _, m := range archive.File {
		switch {
		case m.Name == "xl/workbook.xml":
			return true, nil
		case m.Name == "xl/workbook.bin", m.Name == "mimetype":
			return false, errors.New("it is an xlsb or OpenDocument file: save it as xlsx or CSV")
		case !m.FileInfo().IsDir() && !strings.HasPrefix(path.Base(m.Name), "."):
			names, member = append(names, m.Name), m
		}
	}
	if len(names) != 1 {
		return false, fmt.Errorf("it is a zip archive with %d files (%s): extract those to load", len(names), strings.Join(names[:min(len(names), 5)], ", "))
	}
	if member.Flags&1 != 0 {
		return false, errors.New("it is an encrypted zip archive: extract it first")
	}
	plain, err := member.Open()
	if err != nil {
		return false, err
	}
	defer plain.Close()
	notes.add("the file is a zip archive, and its member %s is loaded", member.Name)
	f.name = member.Name
	return false, f.spool(plain, limit)
}

func withoutCompression(name string) string {
	if ending := path.Ext(name); slices.Contains([]string{".gz", ".gzip", ".zst", ".zstd", ".bz2", ".xz", ".zip"}, strings.ToLower(ending)) {
		return strings.TrimSuffix(name, ending)
	}
	return name
}

// foreignFormats are those that users mistake for loadable ones, by the bytes at an offset.
var foreignFormats = []struct {
	offset      int
	magic, what string
}{
	{0, "\xD0\xCF\x11\xE0", "an Excel 97 workbook (xls) or an encrypted one: save it as xlsx without a password, or as CSV"},
	{257, "ustar", "a tar archive: extract the files to load"},
	{0, "7z\xBC\xAF", "a 7z archive: extract the files to load"},
	{0, "Rar!\x1A", "a RAR archive: extract the files to load"},
	{0, "\x04\x22\x4D\x18", "compressed with lz4: decompress it first"},
	{0, "SQLite format 3\x00", "an SQLite database: export its tables as CSV"},
	{0, "Obj\x01", "an Avro file: convert it to Parquet or JSON"},
	{0, "FEA1\x00", "a Feather file of version 1: write it with version 2"},
	{0, "%PDF-", "a PDF document, not a table"},
	{0, "<?xml", "an XML document: convert it to CSV or JSON"},
	{0, "<!DOCTYPE", "an HTML page, not a table"},
	{0, "<!doctype", "an HTML page, not a table"},
	{0, "<html", "an HTML page, not a table"},
	{0, "\xFF\xFE\x00\x00", "encoded in UTF-32: save it as UTF-8"},
}

func refuseForeign(head []byte) error {
	for _, f := range foreignFormats {
		if len(head) > f.offset && bytes.HasPrefix(head[f.offset:], []byte(f.magic)) && (f.offset == 0 || bytes.IndexByte(head, 0) >= 0) {
			return errors.New("it is " + f.what)
		}
	}
	return nil
}

// paddedGzip reads the members of a gzip file. It skips zero bytes after a member, which tape
// archives and block devices add.
type paddedGzip struct {
	in     *bufio.Reader
	member *gzip.Reader
}

func openGzip(stored *io.SectionReader) (io.ReadCloser, error) {
	in := bufio.NewReader(stored)
	member, err := gzip.NewReader(in)
	if err != nil {
		return nil, err
	}
	member.Multistream(false)
	return io.NopCloser(&paddedGzip{in, member}), nil
}

// Read implements io.Reader.
func (g *paddedGzip) Read(p []byte) (int, error) {
	for {
		n, err := g.member.Read(p)
		if !errors.Is(err, io.EOF) {
			return n, err
		}
		if err := g.nextMember(); n > 0 || err != nil {
			return n, err
		}
	}
}

// nextMember returns io.EOF if only zeros follow.
func (g *paddedGzip) nextMember() error {
	for {
		c, err := g.in.ReadByte()
		if err != nil {
			return err
		}
		if c != 0 {
			break
		}
	}
	_ = g.in.UnreadByte() // cannot fail after ReadByte
	err := g.member.Reset(g.in)
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	g.member.Multistream(false)
	return err
}
