// Package tty provides a terminal for tests: a pseudoterminal pair and an emulated screen.
package tty

import (
	"fmt"
	"os"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

// Terminal is a window with a program in it.
type Terminal struct {
	Program *os.File // standard input, output and error of the program
	user    *os.File // the keyboard and the screen
	ended   chan struct{}

	mu     sync.Mutex
	screen *screen
	news   chan struct{} // closed when the screen changes
}

// Open returns a terminal with a window of a size.
func Open(columns, rows int) (*Terminal, error) {
	user, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		return nil, err
	}
	program, err := other(user)
	if err != nil {
		user.Close()
		return nil, err
	}
	t := &Terminal{Program: program, user: user, ended: make(chan struct{}), news: make(chan struct{}), screen: newScreen(columns, rows)}
	if err := t.Resize(columns, rows); err != nil {
		user.Close()
		program.Close()
		return nil, err
	}
	go t.read()
	return t, nil
}

// other opens the program's side of a terminal.
func other(user *os.File) (*os.File, error) {
	c, err := user.SyscallConn()
	if err != nil {
		return nil, err
	}
	var number int
	var failed error
	err = c.Control(func(fd uintptr) {
		if failed = unix.IoctlSetPointerInt(int(fd), unix.TIOCSPTLCK, 0); failed == nil {
			number, failed = unix.IoctlGetInt(int(fd), unix.TIOCGPTN)
		}
	})
	if err == nil {
		err = failed
	}
	if err != nil {
		return nil, fmt.Errorf("unlock a terminal: %w", err)
	}
	return os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|unix.O_NOCTTY, 0)
}

// Resize changes the window.
func (t *Terminal) Resize(columns, rows int) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.screen.resize(columns, rows)
	c, err := t.user.SyscallConn()
	if err != nil {
		return err
	}
	var failed error
	err = c.Control(func(fd uintptr) {
		failed = unix.IoctlSetWinsize(int(fd), unix.TIOCSWINSZ, &unix.Winsize{Col: uint16(columns), Row: uint16(rows)})
	})
	if err != nil {
		return err
	}
	return failed
}

// Type types a text.
func (t *Terminal) Type(text string) error {
	_, err := t.user.WriteString(text)
	return err
}

func (t *Terminal) read() {
	defer close(t.ended)
	buf := make([]byte, 4096)
	for {
		n, err := t.user.Read(buf)
		t.mu.Lock()
		t.screen.write(buf[:n])
		close(t.news)
		t.news = make(chan struct{})
		t.mu.Unlock()
		if err != nil {
			return // the program's side is closed
		}
	}
}

// Screen returns what the window shows, without spaces at the ends of lines and empty lines at the
// end, and a channel that is closed when it shows something else. Coloured texts are within
// <green>...</>, <yellow>...</> and so on.
func (t *Terminal) Screen() (shown string, news <-chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return strings.TrimRight(t.screen.String(), "\n"), t.news
}

// Close closes both sides.
func (t *Terminal) Close() {
	t.Program.Close()
	t.user.Close()
	<-t.ended
}
