package log

// Led returns the placed groups that this node both leads and serves.
func (p *Placement) Led() (led GroupSet) {
	for _, g := range p.log.groups().in(p.Placed() & p.Served()) {
		if g.leads() {
			led = led.With(g.id)
		}
	}
	return led
}

// Duties returns the groups for which this node does the background work that only one node should do.
// The leader of a placed group has that group, and the leader of the first group has all others.
func (p *Placement) Duties() GroupSet {
	if p.log.Leads() {
		return p.Led() | p.log.groups().set()&^p.Placed()
	}
	return p.Led()
}
