package call

import (
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/rights"
)

// Current returns the call with the role and the custom settings that its session has now. r are the
// rights of its catalog. It fails if the user may no longer assume the role.
func (c *Call) Current(r *rights.Rights) (*Call, error) {
	if c.Local == nil {
		return c, nil
	}
	s := &c.Local.Settings
	if custom := s.Custom(); custom != c.Caller.Login.Settings {
		c = new(*c)
		c.Caller.Login.Settings = custom
	}
	if s.SessionUser == "" && s.Role == "" && !c.Caller.Login.Assumed() || c.HasFixedRole() {
		return c, nil
	}
	caller, err := r.Assume(&c.Caller, s.SessionUser, s.Role)
	caller.Behalf = c.Caller.Behalf
	return c.as(caller, err)
}

// OnBehalf returns the call with the same privileges, but with another user's ID or rows.
func (c *Call) OnBehalf(b identity.Behalf) *Call {
	if c.Caller.Behalf != b {
		c = new(*c)
		c.Caller.Behalf = b
	}
	return c
}

// AsOwner returns the call with the privileges, the ID and the rows of the owner of a definition.
func (c *Call) AsOwner(r *rights.Rights, owner string) (*Call, error) {
	return c.as(r.AsOwner(&c.Caller, owner))
}

// HasFixedRole reports whether the call is within a SECURITY DEFINER routine or EXECUTE AS USER, where
// the role of the session neither applies nor can be changed.
func (c *Call) HasFixedRole() bool { return c.Actor != nil || c.Caller.Login.Origin().Definer }

func (c *Call) as(caller identity.Caller, err error) (*Call, error) {
	if err != nil || caller == c.Caller {
		return c, err
	}
	if c.Definitions != nil && caller.Login.Assumed() {
		if own := c.Definitions.Catalog(); own.IsPrivate() && own.Committed().Rights().Confirm(&caller, c.Now) != nil {
			o := caller.Login.Origin()
			o.Uncommitted = true
			caller.Login = caller.As(caller.Name, o).Login
		}
	}
	c = new(*c)
	c.Caller = caller
	return c, nil
}

// Renew is c.Renewed, which must not be nil, with the role and the settings of c.
func (c *Call) Renew(committed Definitions) (identity.Caller, error) {
	caller, err := c.Renewed()
	if err == nil && c.Caller.Login.Assumed() {
		return c.Caller, committed.Catalog().Rights().Confirm(&c.Caller, c.Now)
	}
	caller.Login.Settings, caller.Maintains, caller.Behalf = c.Caller.Login.Settings, c.Caller.Maintains, c.Caller.Behalf
	return caller, err
}
