package console

import (
	"embed"
	"io/fs"
	"net/http"
	"path"
	"strings"
)

//go:embed web
var assets embed.FS

// contentTypes is independent of the system's MIME table, because browsers refuse a module of the wrong type.
var contentTypes = map[string]string{
	".html": "text/html; charset=utf-8", ".css": "text/css", ".js": "text/javascript", ".svg": "image/svg+xml",
}

// serveAssets adds a route for each file under web/.
func serveAssets(mux *http.ServeMux) {
	_ = fs.WalkDir(assets, "web", func(name string, entry fs.DirEntry, _ error) error { // embedded files cannot fail
		if entry.IsDir() {
			return nil
		}
		route := strings.TrimPrefix(name, "web")
		if route == "/page.html" {
			route = "/{$}"
		}
		mux.HandleFunc("GET "+route, func(w http.ResponseWriter, r *http.Request) {
			if kind := contentTypes[path.Ext(name)]; kind != "" {
				w.Header().Set("Content-Type", kind)
			}
			http.ServeFileFS(w, r, assets, name)
		})
		return nil
	})
}
