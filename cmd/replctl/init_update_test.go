package main

import (
	"testing"

	"repld/internal/operate/admin"
)

func TestFolderUpdateLineNamesCurrentMembers(t *testing.T) {
	st := admin.ClusterStatus{Cluster: "shop", Members: []admin.Member{
		{Node: "a", Addr: "db1:7600", Stage: admin.StageLeft},
		{Node: "b", Addr: "[2001:db8::2]:7600", Stage: admin.StageMember},
		{Node: "w", Addr: "db3:7600", Stage: admin.StageMember, Witness: true},
	}}
	machines := []admin.PlacementNode{{Node: "a", Removed: true}, {Node: "idle", Addr: "db4:7600"}}
	got := folderUpdateLine([]admin.Group{{Name: "g1"}}, []admin.ClusterStatus{st}, machines)
	const want = "replctl init shop --update 'b=[2001:db8::2]:7600' idle=db4:7600 " +
		"w=db3:7600:witness --removed a --members g1=b,w:witness"
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
