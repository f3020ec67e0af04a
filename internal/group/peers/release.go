package peers

import (
	"bufio"
	"net"
	"net/http"

	"repld/internal/operate/admin"
)

// IsTooOld implements [replicate.MeshOptions.IsTooOld]. It looks for an operation that 0.9.0 has
// added, because a node that is embedded in a program reports no release. The request has the wrong
// method, so it has no effect.
func IsTooOld(open func(kind string) (net.Conn, error)) (bool, error) {
	c, err := open(StreamHTTP)
	if err != nil {
		return false, err
	}
	defer c.Close()
	req, err := http.NewRequest(http.MethodGet, "http://peer"+PathAdmin+admin.CheckReceipt.Path, nil)
	if err != nil {
		return false, err
	}
	if err := req.Write(c); err != nil {
		return false, err
	}
	resp, err := http.ReadResponse(bufio.NewReader(c), req)
	if err != nil {
		return false, err
	}
	defer resp.Body.Close()
	switch e := ReadError("", resp); e.Status {
	case http.StatusForbidden: // only an older release denies it to a witness
		return true, nil
	case http.StatusNotFound:
		// A witness serves it in neither release, and names a remedy. One of 0.8.0 is harmless.
		return e.Remedy == "", nil
	}
	return false, nil
}
