package shell

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// remembered is how many entries of earlier sessions come back.
const remembered = 1000

// history has what was typed, the oldest first. Entries go into a file as they are made, each as a
// JSON string on its own line, so that sessions side by side share it. It implements
// readline.History.
type history struct {
	file    string // "": none
	entries []string
}

// historyFile returns where the history is kept, "" if there is no place for it.
func historyFile() string {
	dir := os.Getenv("XDG_STATE_HOME")
	if !filepath.IsAbs(dir) {
		home, err := os.UserHomeDir()
		if err != nil {
			return ""
		}
		dir = filepath.Join(home, ".local", "state")
	}
	return filepath.Join(dir, "kalam", "history")
}

// openHistory reads the entries of earlier sessions. When there are far too many the file is
// written anew without the oldest.
func openHistory(file string) (*history, error) {
	h := &history{file: file}
	f, err := os.Open(file)
	if errors.Is(err, os.ErrNotExist) || file == "" {
		return h, nil
	}
	if err != nil {
		return h, fmt.Errorf("read the history: %w", err)
	}
	defer f.Close()
	lines := bufio.NewScanner(f)
	lines.Buffer(nil, 16<<20)
	for lines.Scan() {
		var entry string
		if json.Unmarshal(lines.Bytes(), &entry) == nil {
			h.entries = append(h.entries, entry)
		}
	}
	if len(h.entries) > 4*remembered {
		h.entries = slices.Clone(h.entries[len(h.entries)-remembered:])
		return h, h.rewrite()
	}
	h.entries = h.entries[max(0, len(h.entries)-remembered):]
	return h, nil
}

func (h *history) rewrite() error {
	var b strings.Builder
	for _, e := range h.entries {
		b.Write(historyLine(e))
	}
	short := h.file + ".new"
	if err := os.WriteFile(short, []byte(b.String()), 0o600); err != nil {
		return fmt.Errorf("shorten the history: %w", err)
	}
	if err := os.Rename(short, h.file); err != nil {
		return fmt.Errorf("shorten the history: %w", err)
	}
	return nil
}

func historyLine(entry string) []byte {
	line, _ := json.Marshal(entry) // a string always has a JSON text
	return append(line, '\n')
}

// Write adds an entry, and returns how many there are. What may have a password or a token stays in
// memory.
func (h *history) Write(entry string) (int, error) {
	entry = strings.TrimSpace(entry)
	if entry == "" || len(h.entries) > 0 && h.entries[len(h.entries)-1] == entry {
		return len(h.entries), nil
	}
	h.entries = append(h.entries, entry)
	if h.file == "" || secret(entry) {
		return len(h.entries), nil
	}
	if err := os.MkdirAll(filepath.Dir(h.file), 0o700); err != nil {
		return 0, fmt.Errorf("keep the history: %w", err)
	}
	f, err := os.OpenFile(h.file, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return 0, fmt.Errorf("keep the history: %w", err)
	}
	defer f.Close()
	if _, err := f.Write(historyLine(entry)); err != nil {
		return 0, fmt.Errorf("keep the history: %w", err)
	}
	return len(h.entries), nil
}

// GetLine returns an entry; the oldest is 0.
func (h *history) GetLine(at int) (string, error) {
	if at < 0 || at >= len(h.entries) {
		return "", fmt.Errorf("the history has no entry %d", at)
	}
	return h.entries[at], nil
}

// Len returns how many entries there are.
func (h *history) Len() int { return len(h.entries) }

// Dump returns all entries.
func (h *history) Dump() any { return h.entries }
