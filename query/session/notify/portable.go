package notify

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/log"
)

// Action is an action of a Pending in a form that can be sent to another node.
type Action struct {
	Channel, Payload  string
	Notifies, Listens bool // neither: it is an UNLISTEN
}

// Actions returns the actions of p in their order.
func (p *Pending) Actions() (all []Action) {
	for _, a := range p.actions {
		if a.listener != nil {
			all = append(all, Action{Channel: a.channel, Listens: a.listens})
			continue
		}
		channel, payload, _ := strings.Cut(strings.TrimSuffix(a.message, separator), separator)
		all = append(all, Action{Channel: channel, Payload: payload, Notifies: true})
	}
	return all
}

// Add adds the result of Actions for a process and its listener.
func (p *Pending) Add(actions []Action, process uint32, l *Listener) (err error) {
	for i := 0; i < len(actions) && err == nil; i++ {
		if a := actions[i]; a.Notifies {
			err = p.Notify(process, a.Channel, a.Payload)
		} else {
			err = p.Listen(l, a.Channel, a.Listens)
		}
	}
	return err
}

// NewDetached returns a Listener that only records channels, for a connection of another node.
func NewDetached() *Listener { return new(Listener) }

// Start returns the argument of SetChannels with which l receives all later notifications. l may be nil.
func (l *Listener) Start() []log.Offset {
	if l == nil || l.bus == nil {
		return nil
	}
	return l.bus.ends()
}

// SetChannels replaces the channels. l may be nil.
func (l *Listener) SetChannels(channels []string, from []log.Offset) {
	if l == nil || slices.Equal(l.channels, channels) {
		return
	}
	if len(channels) == 0 {
		l.UnlistenAll()
	}
	for _, channel := range channels {
		l.change(channel, true, from)
	}
	l.channels = slices.Clone(channels)
}
