package schemaregistry

import (
	"cmp"
	"slices"
)

// Mode says what clients may do with a subject, or with all that have no mode of their own.
type Mode string

// The modes that clients set.
const (
	ReadWrite        Mode = "READWRITE"
	ReadOnly         Mode = "READONLY"
	ReadOnlyOverride Mode = "READONLY_OVERRIDE"
	Import           Mode = "IMPORT" // ids and versions are given by the client, as when a registry moves
)

func (m Mode) isValid() bool {
	return slices.Contains([]Mode{ReadWrite, ReadOnly, ReadOnlyOverride, Import}, m)
}

// modeOf returns the mode that applies to a subject.
func (p *registryView) modeOf(subject string) Mode {
	general := p.settings[""].mode
	if general == ReadOnlyOverride {
		return general
	}
	return cmp.Or(p.settings[subject].mode, general, ReadWrite)
}

// mayWrite returns the refusal to change a subject that is read-only.
func (p *registryView) mayWrite(subject string) error {
	if m := p.modeOf(subject); m == ReadOnly || m == ReadOnlyOverride {
		return refuse(codeNotPermitted, "Subject '%s' is in read-only mode", subject)
	}
	return nil
}
