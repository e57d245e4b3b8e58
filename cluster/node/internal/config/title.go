package config

import (
	"strconv"
	"strings"
)

// Title expands proc-title-template. program is the name the process was started with.
func Title(c *Config, v *Values, program string) string {
	title, _ := expandTitle(v.ProcTitleTemplate, titleVariables(v, c.Mode(), program, c.File())) // validated when set
	return title
}

// titleVariables are the variables of proc-title-template.
func titleVariables(v *Values, mode, own, file string) map[string]string {
	number := func(n int64) string { return strconv.FormatInt(n, 10) }
	if file == "" {
		file = "-"
	}
	words := map[string]string{
		"title": own, "server-mode": "", "port": number(v.Port), "tls-port": number(v.TLSPort), "unixsocket": v.UnixSocket, "config-file": file,
		"listen-addr": "unixsocket:" + v.UnixSocket,
	}
	if mode != "standalone" {
		words["server-mode"] = "[" + mode + "]"
	}
	port := v.Port
	if port == 0 {
		port = v.TLSPort
	}
	if port != 0 {
		host := "*"
		if len(v.Bind) > 0 {
			host = v.Bind[0]
		}
		words["listen-addr"] = host + ":" + number(port)
	}
	return words
}

// expandTitle substitutes the variables in template. "{{" is a literal brace. ok is false if the template
// is invalid.
func expandTitle(template string, words map[string]string) (title string, ok bool) {
	var b strings.Builder
	for {
		before, rest, found := strings.Cut(template, "{")
		b.WriteString(before)
		if !found {
			return strings.Trim(b.String(), " "), true
		}
		if strings.HasPrefix(rest, "{") {
			b.WriteByte('{')
			template = rest[1:]
			continue
		}
		name, after, closed := strings.Cut(rest, "}")
		word, known := words[name]
		if !closed || !known {
			return "", false
		}
		b.WriteString(word)
		template = after
	}
}
