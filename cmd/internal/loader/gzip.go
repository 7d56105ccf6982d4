package loader

import (
	"bufio"
	"errors"
	"io"

	"github.com/klauspost/compress/gzip"
)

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
