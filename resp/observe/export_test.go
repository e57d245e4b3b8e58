package observe

// Calls is the number of calls of all commands (total_commands_processed).
func (c *Commands) Calls() (n int64) {
	for _, s := range c.shards {
		for i := range s.cmds {
			n += s.cmds[i].calls.Load()
		}
	}
	return n
}
