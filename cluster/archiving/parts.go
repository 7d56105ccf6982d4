package archiving

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"strings"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/objstore"
)

// chunkSuffix distinguishes the parts that are sealed chunks from data files.
const chunkSuffix = "-z"

// use records that r uses a part, before it is uploaded, so that expiry finds every part. by is the
// entry that adds a data file, or zero for a part of a base backup.
func (a *Archive) use(ctx context.Context, r run, name string, by log.Part) error {
	return a.write(ctx, fmt.Sprintf("%s/%s_%d_%d", r.usesFolder(), name, by.Group, by.Index), nil)
}

// parseUse decodes a name in run.usesFolder. added is false for a part of a base backup.
func parseUse(use string) (part string, by log.Position, added bool) {
	part, entry, _ := strings.Cut(use, "_")
	by, err := log.ParsePosition(strings.ReplaceAll(entry, "_", ":"))
	return part, by, err == nil
}

// partsOf returns the parts that r uses, and whether their upload must have completed. If the base
// backup is damaged, it returns the others together with the error.
func (a *Archive) partsOf(ctx context.Context, r run) (map[string]bool, error) {
	uses, err := a.names(ctx, r.usesFolder())
	if err != nil {
		return nil, err
	}
	parts, end := map[string]bool{}, r.To.position()
	for use := range uses {
		name, by, added := parseUse(use)
		parts[name] = parts[name] || added && end.Covers(by)
	}
	var b base
	if err := a.readJSON(ctx, r.baseKey(), &b); err != nil && (r.Base != nil || !errors.Is(err, errMissing)) {
		return parts, err
	}
	for _, name := range b.parts() {
		parts[name] = true
	}
	return parts, nil
}

// copyFile writes the data file with a checksum to w, and verifies it.
func (a *Archive) copyFile(ctx context.Context, w io.Writer, r run, sum string) error {
	h := sha256.New()
	if err := a.get(ctx, r.partKey(sum), io.MultiWriter(w, h)); err != nil {
		return err
	}
	if hex.EncodeToString(h.Sum(nil)) != sum {
		return a.damaged(r.partKey(sum), errChecksum)
	}
	return nil
}

// uploadFile stores a data file for r, unless the archive has it. For by, see Archive.use.
func (o *Options) uploadFile(ctx context.Context, r run, f *manifest.File, by log.Part) error {
	sum := hex.EncodeToString(f.Checksum)
	if err := o.Archive.use(ctx, r, sum, by); err != nil {
		return err
	}
	if stored, err := o.Archive.has(ctx, r.partKey(sum)); err != nil || stored {
		return err
	}
	content, err := o.fetchFile(ctx, f)
	if err != nil {
		return err
	}
	defer content.Close()
	return o.Archive.put(ctx, r.partKey(sum), content, content.Size())
}

// openListed is openFile with the errors of explainUnreadable.
func (o *Options) openListed(ctx context.Context, f *manifest.File) (objstore.Reader, error) {
	content, err := o.openFile(ctx, f)
	if err != nil {
		return nil, cmp.Or(context.Cause(ctx), o.explainUnreadable(f, err))
	}
	return content, nil
}

// openFile opens a data file, and verifies it.
func (o *Options) openFile(ctx context.Context, f *manifest.File) (content objstore.Reader, err error) {
	if o.Files.IsRemote(f.Path) {
		content, err = o.Files.OpenRemote(ctx, f)
	} else if err = o.Ensure(ctx, []manifest.File{*f}); err == nil {
		content, err = o.Files.Open(f.Path)
	}
	if err != nil {
		return nil, err
	}
	h := sha256.New()
	if _, err := io.Copy(h, io.NewSectionReader(content, 0, content.Size())); err != nil || !bytes.Equal(h.Sum(nil), f.Checksum) {
		objstore.Distrust(content)
		return nil, errors.Join(cmp.Or(err, errChecksum), content.Close())
	}
	return content, nil
}

// explainUnreadable requests the repair of a file that a table still needs. Any other file is lost.
func (o *Options) explainUnreadable(f *manifest.File, cause error) error {
	listed, err := manifest.InView(o.State, func(v *materializer.View) ([]byte, error) { return manifest.Checksum(v, f.Path) })
	if err == nil && !bytes.Equal(listed, f.Checksum) {
		return fmt.Errorf("%w: data file %s: %w", errUnreadable, f.Path, cause)
	}
	o.Lost(f.Path)
	return fmt.Errorf("read data file %s: %w", f.Path, cause)
}
