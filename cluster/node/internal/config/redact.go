package config

import "regexp"

// beforeSecret matches a configuration line up to the place where a password can begin: after a directive
// or Sentinel option that is named like a password, or at a password rule of an ACL user. It does not
// parse the line, which may be malformed.
var beforeSecret = regexp.MustCompile(`(?i)^\W*(?:(?:sentinel\W+)?[\w-]*(?:pass|password|masterauth|primaryauth|secret)["']?[\s=:]|user\W.*?\s["']?[<>#!])`)

// redactLine hides the passwords of a line that an error quotes.
func redactLine(line string) string {
	if kept := beforeSecret.FindString(line); kept != "" {
		return kept + "***"
	}
	return line
}
