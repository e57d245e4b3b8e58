package stat

// Counter registers and returns a new counter.
func (s *Section) Counter(name, help string) *Counter {
	c := new(Counter)
	s.Counted(name, help, c)
	return c
}
