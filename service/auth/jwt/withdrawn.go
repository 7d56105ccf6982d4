package jwt

import "sync"

// withdrawals records the keys that issuers have published and then removed while this process ran.
// A key that this node has not read yet is not withdrawn: another node may know it already.
type withdrawals struct {
	notify func()   // may be nil
	keys   sync.Map // the set of their ids
}

// keyID returns the identity.Key.ID of a key of the issuer with a section of the settings.
func keyID(section, fingerprint string) string { return section + "/" + fingerprint }

// note records that an issuer publishes next instead of old, which may be nil.
func (w *withdrawals) note(section string, old, next *keySet) {
	published := make(map[string]bool)
	for _, k := range next.keys {
		published[k.fingerprint] = true
		w.keys.Delete(keyID(section, k.fingerprint))
	}
	if old == nil {
		return
	}
	some := false
	for _, k := range old.keys {
		if !published[k.fingerprint] {
			w.keys.Store(keyID(section, k.fingerprint), struct{}{})
			some = true
		}
	}
	if some && w.notify != nil {
		w.notify()
	}
}

// publishedKey implements identity.Key.
type publishedKey struct {
	id        string
	withdrawn *withdrawals
}

func (k publishedKey) ID() string { return k.id }

func (k publishedKey) Withdrawn() bool {
	_, is := k.withdrawn.keys.Load(k.id)
	return is
}
