package scratch

import (
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"

	"kalamlog.dev/kalam/internal/problem"
)

// File is a temporary file for data that waits for a slow client. It is not safe for concurrent use.
type File struct {
	disk Disk
	file *os.File
	size int64
}

// NewFile returns an empty file, which must be closed.
func (d Disk) NewFile() *File { return &File{disk: d} }

// Append adds all of data, or nothing if it fails.
func (f *File) Append(data []byte) error {
	return f.disk.write(func() (err error) {
		if f.file == nil {
			if f.file, err = f.disk.create(); err != nil {
				return err
			}
		}
		if _, err = f.file.WriteAt(data, f.size); err == nil {
			f.size += int64(len(data))
		}
		return err
	})
}

// Reader returns the data that was appended so far.
func (f *File) Reader() *io.SectionReader { return io.NewSectionReader(f.file, 0, f.size) }

// Close discards the data. f may be nil.
func (f *File) Close() {
	if f != nil && f.file != nil {
		f.file.Close()
	}
}

// create returns a new file without a name.
func (d Disk) create() (*os.File, error) {
	if err := os.MkdirAll(d.Dir, 0o700); err != nil {
		return nil, err
	}
	file, err := os.CreateTemp(d.Dir, "spool")
	if err != nil {
		return nil, err
	}
	return file, os.Remove(file.Name())
}

// write calls a function that writes a file, if the disk has room.
func (d Disk) write(f func() error) error {
	if d.Room != nil {
		if err := d.Room(); err != nil {
			return err
		}
	}
	switch err := f(); {
	case errors.Is(err, syscall.ENOSPC):
		return problem.New(problem.DiskFull, "the disk has no room for the temporary data of the statement").Because(err)
	case err != nil:
		return fmt.Errorf("write temporary file: %w", err)
	}
	return nil
}
