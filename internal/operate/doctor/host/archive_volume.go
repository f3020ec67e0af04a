package host

import (
	"fmt"
	"net/url"

	"golang.org/x/sys/unix"
)

// describeLocalArchive returns a note if an archive shares its volume with the data or the system,
// as an empty mount point does. It is no finding, because the machine may export that directory.
func (l *checker) describeLocalArchive(a Archive) string {
	u, err := url.Parse(a.URL)
	if err != nil || u.Scheme != "file" {
		return ""
	}
	for _, volume := range []struct{ name, path string }{{"data", l.o.Data}, {"root", "/"}} {
		if sameVolume(u.Path, volume.path) {
			return fmt.Sprintf("the archive %s is on the %s volume of %s, "+
				"and would be lost with it. "+
				"If a share belongs there, mount it: it may have data that the cluster lacks. "+
				"RequiresMountsFor=%[1]s in the unit prevents a start without it",
				u.Path, volume.name, l.o.Node)
		}
	}
	return ""
}

func sameVolume(a, b string) bool {
	var first, second unix.Stat_t
	return unix.Stat(a, &first) == nil && unix.Stat(b, &second) == nil && first.Dev == second.Dev
}
