package setting

import "kalamlog.dev/kalam/query/parse"

// Override applies the SET clause of a routine. restore undoes it, and also a SET LOCAL of the same
// setting, but not a plain SET.
func (s *State) Override(name, value string, c *Context) (restore func(), _ error) {
	d, err := c.find(name)
	if err != nil {
		return nil, err
	}
	before := *s
	s.open = true // the body of a new routine is checked outside a transaction too
	_, err = s.Set(parse.SetSetting{Name: name, Values: []string{value}, Local: true}, c)
	s.open = before.open
	during := s.Values
	return func() {
		if s.Values == during && s.kept == before.kept && !d.local {
			s.Values = before.Values
		} else if d.show(&State{Values: s.kept}, c) == d.show(&State{Values: before.kept}, c) {
			_ = d.set(s, []string{d.show(&before, c)}) // it has had that value
		}
	}, err
}

// ChecksAsserts reports whether PL/pgSQL evaluates ASSERT.
func (v *Values) ChecksAsserts() bool {
	var on bool
	return setBool(&on, []string{v.texts.get("plpgsql.check_asserts", "on")}) != nil || on
}

// VariableConflict returns the default of PL/pgSQL's option variable_conflict.
func (v *Values) VariableConflict() string { return v.texts.get("plpgsql.variable_conflict", "") }
