package loader

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/cespare/xxhash/v2"
	"golang.org/x/text/transform"

	"kalamlog.dev/kalam/internal/format/charset"
	"kalamlog.dev/kalam/internal/format/tabular"
)

const (
	headBytes = 4096    // that show the format of a file
	maxRow    = 8 << 20 // the largest row in bytes, as the server's default
)

// formatXLSX is an Excel workbook. The server does not read it.
const formatXLSX tabular.Format = "xlsx"

// ParseFormat reads the name of a format; "" stands for the one that the file shows.
func ParseFormat(name string) (tabular.Format, error) {
	if name = strings.ToLower(name); name == "" || name == string(formatXLSX) {
		return tabular.Format(name), nil
	}
	if f, ok := tabular.FormatOfName("." + name); ok {
		return f, nil
	}
	return "", fmt.Errorf("--format %s: want csv, tsv, json, ndjson, xlsx, parquet or arrow", name)
}

// file is an input that can be read any number of times. What is appended to it after it was
// opened is ignored.
type file struct {
	name     string // shows the format: that of the member, for an archive
	data     *os.File
	size     int64        // of data
	packed   *compression // of data, or nil
	format   tabular.Format
	encoding string // "" for UTF-8, and for what shows its encoding by a byte-order mark
}

// openUntil is openFile that gives up when ctx ends, because a pipe may block for ever.
func openUntil(ctx context.Context, name string, stdin io.Reader) (*file, error) {
	var f *file
	opened := make(chan error)
	go func() {
		var err error
		f, err = openFile(name, stdin)
		select {
		case opened <- err:
		case <-ctx.Done():
			if err == nil {
				f.close()
			}
		}
	}()
	select {
	case err := <-opened:
		return f, err
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// openFile opens the file name, or stdin for "-". A pipe is copied to a temporary file.
func openFile(name string, stdin io.Reader) (*file, error) {
	f := &file{name: name}
	if name == "-" {
		return f, f.spool(stdin, unlimited)
	}
	opened, err := os.Open(name)
	if err != nil {
		return nil, errors.Unwrap(err) // the caller names the file
	}
	info, err := opened.Stat()
	if err == nil && info.Mode().IsRegular() {
		f.data, f.size = opened, info.Size()
		return f, nil
	}
	defer opened.Close()
	if err == nil && info.IsDir() {
		return nil, fmt.Errorf("it is a directory: name its files, %s", filepath.Join(name, "*"))
	}
	return f, f.spool(opened, unlimited)
}

func (f *file) close() { _ = f.data.Close() }

// spool replaces the data of f by a temporary file without a name that holds what in gives.
func (f *file) spool(in io.Reader, limit int64) error {
	temporary, err := os.CreateTemp("", "kalam-load")
	if err != nil {
		return err
	}
	_ = os.Remove(temporary.Name())
	size, err := io.Copy(temporary, io.LimitReader(in, limit))
	if err == nil && size == limit {
		err = fmt.Errorf("it decompresses to more than %d MiB: decompress it first", limit>>20)
	}
	if err != nil {
		_ = temporary.Close()
		return err
	}
	if f.data != nil {
		f.close()
	}
	f.data, f.size, f.packed = temporary, size, nil
	return nil
}

// checksum returns a hash of the stored bytes.
func (f *file) checksum() (uint64, error) {
	sum := xxhash.New()
	_, err := io.Copy(sum, io.NewSectionReader(f.data, 0, f.size))
	return sum.Sum64(), err
}

// stream is the decompressed content of a file.
type stream struct {
	io.Reader
	stored *io.SectionReader
	close  func()
}

// read returns how many bytes of the stored file have been read.
func (s *stream) read() int64 {
	at, _ := s.stored.Seek(0, io.SeekCurrent)
	return at
}

// open reads the content from its beginning.
func (f *file) open() (*stream, error) {
	stored := io.NewSectionReader(f.data, 0, f.size)
	if f.packed == nil {
		return &stream{stored, stored, func() {}}, nil
	}
	plain, err := f.packed.open(stored)
	if err != nil {
		return nil, f.packed.damaged(err)
	}
	return &stream{decompressed{plain, f.packed}, stored, func() { _ = plain.Close() }}, nil
}

// text is open for a text, which it converts to UTF-8.
func (f *file) text() (*stream, error) {
	s, err := f.open()
	if err != nil {
		return nil, err
	}
	if s.Reader, err = charset.Decode(s.Reader, f.encoding); err != nil {
		s.close()
		return nil, fmt.Errorf("--encoding %s: want a name such as utf-8, windows-1252, windows-1251 or shift_jis", f.encoding)
	}
	return s, nil
}

// json is text for a JSON file, which may have been written by Python.
func (f *file) json() (*stream, error) {
	s, err := f.text()
	if err == nil {
		s.Reader = transform.NewReader(s.Reader, new(nonFiniteQuoter))
	}
	return s, err
}

// head returns the first bytes of what open gives.
func head(open func() (*stream, error)) ([]byte, error) {
	s, err := open()
	if err != nil {
		return nil, err
	}
	defer s.close()
	return io.ReadAll(io.LimitReader(s, headBytes))
}

// examine finds the compression, the format and the encoding, unless the options give them.
func (f *file) examine(o *Options, notes *notes) error {
	first, err := f.unpack(notes)
	if err != nil {
		return err
	}
	if binary := binaryFormat(first); binary != "" {
		f.format = binary
		return nil
	}
	if err := refuseForeign(first); err != nil {
		return err
	}
	if o.Format == tabular.FormatParquet || o.Format == tabular.FormatArrow || o.Format == formatXLSX {
		f.format = o.Format // its reader says what is wrong
		return nil
	}
	f.encoding = o.Encoding
	stored := first
	if first, err = head(f.text); err != nil {
		return err
	}
	if losesLines(stored, first) {
		return fmt.Errorf("it is not in the encoding %s, because each of its line ends is a single byte\nhint: leave out --encoding, or name another one", f.encoding)
	}
	if bytes.Count(first, []byte{0}) > len(first)/100 {
		line := 1 + bytes.Count(first[:bytes.IndexByte(first, 0)], []byte("\n"))
		return fmt.Errorf("line %d has a NUL character, so it seems to be a binary file in none of the formats CSV, TSV, JSON, xlsx, Parquet and Arrow", line)
	}
	if f.format = o.Format; f.format == "" {
		if f.format = textFormat(f.name, first); f.format != tabular.FormatJSON && jsonStart.Match(first) {
			return errors.New("its content looks like JSON, but its name does not: say --format json or --format csv")
		}
	}
	if o.Encoding != "" {
		return nil
	}
	return f.detectEncoding(notes)
}

// losesLines reports whether a text of single-byte line ends was decoded as UTF-16.
func losesLines(stored, decoded []byte) bool {
	at := bytes.IndexByte(stored, '\n')
	return at >= 0 && at < headBytes/4 && stored[0] < 0xFE && bytes.IndexByte(stored, 0) < 0 && bytes.IndexByte(decoded, '\n') < 0
}

func (f *file) detectEncoding(notes *notes) error {
	s, err := f.open()
	if err != nil {
		return err
	}
	defer s.close()
	name, example, err := charset.Detect(s)
	if errors.Is(err, charset.ErrUnknown) {
		return fmt.Errorf("%w\nhint: --encoding names it, such as windows-1252, windows-1251 or shift_jis; "+
			"--encoding utf-8 --rejects TABLE sets the rows aside that are not UTF-8", err)
	}
	if f.encoding = name; name != "" {
		decoded, _ := charset.Decode(bytes.NewReader(example), name)
		example, _ = io.ReadAll(decoded)
		notes.add("the file is not UTF-8 and is read as %s, which gives %q; --encoding names another encoding", name, example)
	}
	return err
}

// binaryFormat returns the format of a file that begins with head, "" for a text.
func binaryFormat(head []byte) tabular.Format {
	switch {
	case bytes.HasPrefix(head, []byte("PAR1")) && bytes.ContainsAny(head, "\x00\x15"),
		bytes.HasPrefix(head, []byte("PARE")) && bytes.IndexByte(head, 0) >= 0: // encrypted, as its reader will say
		return tabular.FormatParquet
	case bytes.HasPrefix(head, []byte("ARROW1\x00")), bytes.HasPrefix(head, []byte("\xFF\xFF\xFF\xFF")):
		return tabular.FormatArrow
	case bytes.HasPrefix(head, []byte(zipMagic)): // unpack leaves no other archive
		return formatXLSX
	}
	return ""
}

var jsonStart = regexp.MustCompile(`^\s*(\[\s*)?\{\s*"`)

// textFormat returns the format of a text by its name, or else by its first character.
func textFormat(name string, head []byte) tabular.Format {
	named, ok := tabular.FormatOfName(name)
	if ok && !strings.EqualFold(filepath.Ext(name), ".txt") {
		return named
	}
	if text := bytes.TrimSpace(head); len(text) > 0 && (jsonStart.Match(text) || !ok && (text[0] == '{' || text[0] == '[')) {
		return tabular.FormatJSON
	}
	return tabular.FormatCSV
}
