package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/resp/acl"
)

const auditUsers = "audit-users"

func auditLogFileDirective() *directive {
	return text("audit-logfile", "", "", fixed|unlisted, nil,
		func(v *Values) *string { return &v.AuditLogFile },
		"File of the audit log; - is standard output, and empty turns the log off.")
}

func auditUsersDirective() *directive {
	return userList(auditUsers, fixed|unlisted,
		func(v *Values) *[]string { return &v.AuditUsers },
		"ACL users whose every command the audit log records.")
}

// AuditsToStdout reports whether audit-logfile names standard output.
func AuditsToStdout(v *Values) bool { return v.AuditLogFile == "-" || namesStdout(v.AuditLogFile) }

// IsDirective reports whether a name in lower case is that of a directive.
func IsDirective(c *Config, name string) bool { return c.byName[name] != nil }

// checkAudit warns of settings that record less than they appear to.
func (c *Config) checkAudit(v *Values) {
	if len(v.AuditUsers) > 0 && v.AuditLogFile == "" {
		c.Warnings = append(c.Warnings, "WARNING: audit-users has no effect without audit-logfile")
	}
	for _, name := range v.AuditUsers {
		declared := slices.ContainsFunc(c.Users, func(u acl.Declared) bool { return u.Name == name })
		if strings.Contains(name, ",") && !declared {
			c.Warnings = append(c.Warnings, fmt.Sprintf("WARNING: audit-users takes %q for one name. Separate users with spaces.", name))
		}
	}
}

// noteReplacedAuditUsers warns if a further line of audit-users drops users of an earlier one. It runs before d is set to args.
func (c *Config) noteReplacedAuditUsers(v *Values, d *directive, args []string) {
	if d.name != auditUsers {
		return
	}
	next := strings.Fields(strings.Join(args, " "))
	dropped := slices.DeleteFunc(slices.Clone(v.AuditUsers), func(name string) bool { return slices.Contains(next, name) })
	if len(dropped) > 0 {
		c.Warnings = append(c.Warnings, fmt.Sprintf("WARNING: audit-users is set more than once, and the last list does not have %q. List all users in one line.", dropped))
	}
}
