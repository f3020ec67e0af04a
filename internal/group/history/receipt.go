package history

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"

	"repld/internal/group/peers"
	"repld/internal/operate/admin"
	"repld/internal/redis/backend"
	"repld/wal"
)

const peerReceipt = "/peer/v1/receipt" // POST: check a receipt against this node's history

// RegisterHandlers registers the peer calls of this package on mux.
func (h *History) RegisterHandlers(mux *http.ServeMux) {
	mux.HandleFunc("POST "+peerReceipt, peers.JSONHandler(h.checkLocalReceipt))
}

// Receipt implements backend.ReceiptChecker.
func (h *History) Receipt(lsn wal.LSN) (wal.Position, error) {
	f, err := h.o.Log.FrameAt(lsn)
	if err != nil {
		return wal.Position{}, err
	}
	return wal.Position{Epoch: f.Epoch, LSN: lsn, Hash: f.End().Hash}, nil
}

// InHistory checks a receipt against this node's log. If the log does not reach the record, the
// verdict is unknown, unless the log has continued without it in a newer epoch.
func (h *History) InHistory(p wal.Position) (backend.ReceiptVerdict, string) {
	start, end := h.o.Log.Start(), h.o.Log.Durable()
	switch {
	case p.LSN == 0:
		return backend.VerdictUnknown, "the receipt refers to no record"
	case p.LSN <= start.LSN:
		return backend.VerdictUnknown, fmt.Sprintf("the log of %s was trimmed and starts after LSN %d", h.o.Node, start.LSN)
	case p.LSN > end.LSN && end.Epoch > p.Epoch:
		return backend.VerdictNotIn, fmt.Sprintf("the log of %s continued in epoch %d without the record and ends at LSN %d", h.o.Node, end.Epoch, end.LSN)
	case p.LSN > end.LSN:
		return backend.VerdictUnknown, fmt.Sprintf("the log of %s ends at LSN %d of epoch %d and has not reached the record", h.o.Node, end.LSN, end.Epoch)
	}
	f, err := h.o.Log.FrameAt(p.LSN)
	switch {
	case errors.Is(err, wal.ErrTrimmed):
		return backend.VerdictUnknown, fmt.Sprintf("the log of %s was trimmed and starts after LSN %d", h.o.Node, h.o.Log.Start().LSN)
	case err != nil:
		return backend.VerdictUnknown, fmt.Sprintf("the log of %s could not be read: %v", h.o.Node, err)
	}
	here := wal.Position{Epoch: f.Epoch, LSN: p.LSN, Hash: f.End().Hash}
	if here != p {
		return backend.VerdictNotIn, fmt.Sprintf("%s has a different record at that LSN: %s", h.o.Node, here)
	}
	return backend.VerdictIn, fmt.Sprintf("%s has the record in a frame written at %s that ends at LSN %d", h.o.Node, f.Time.UTC().Format("2006-01-02T15:04:05.000Z"), f.Last())
}

// checkLocalReceipt checks a receipt on this node only.
func (h *History) checkLocalReceipt(_ context.Context, r admin.ReceiptRequest) (admin.ReceiptVerdict, error) {
	p, err := wal.ParsePosition(r.Receipt)
	if err != nil {
		return admin.ReceiptVerdict{}, &admin.Error{Code: admin.CodeUsage, Message: err.Error()}
	}
	v, why := h.InHistory(p)
	return admin.ReceiptVerdict{Node: h.o.Node, Verdict: string(v), Why: why}, nil
}

// CheckReceipt asks all data nodes whether their history contains a receipt.
func (h *History) CheckReceipt(ctx context.Context, req admin.ReceiptRequest) (admin.ReceiptResult, error) {
	own, err := h.checkLocalReceipt(ctx, req)
	if err != nil {
		return admin.ReceiptResult{}, err
	}
	others := h.o.Peers.Data()
	rows := make([]admin.ReceiptVerdict, len(others)+1)
	rows[0] = own
	ctx, cancel := context.WithTimeout(ctx, h.o.Peers.Timeouts.Status())
	defer cancel()
	var all sync.WaitGroup
	for i, peer := range others {
		all.Go(func() {
			row := &rows[i+1]
			if err := h.o.Peers.Call(ctx, peer, peerReceipt, req, row); err != nil {
				*row = admin.ReceiptVerdict{Node: peer, Verdict: string(backend.VerdictUnknown), Why: err.Error()}
			}
		})
	}
	all.Wait()
	return admin.ReceiptResult{Receipt: req.Receipt, Nodes: rows}, nil
}
