package config

func auditLogFileDirective() *directive {
	return text("audit-logfile", "", "", fixed|unlisted, nil,
		func(v *Values) *string { return &v.AuditLogFile },
		"File of the audit log; - is standard output, and empty turns the log off.")
}

func auditUsersDirective() *directive {
	return userList("audit-users", fixed|unlisted,
		func(v *Values) *[]string { return &v.AuditUsers },
		"ACL users whose every command the audit log records.")
}

// AuditsToStdout reports whether audit-logfile names standard output.
func AuditsToStdout(v *Values) bool { return v.AuditLogFile == "-" || namesStdout(v.AuditLogFile) }

// IsDirective reports whether a name in lower case is that of a directive.
func IsDirective(c *Config, name string) bool { return c.byName[name] != nil }
