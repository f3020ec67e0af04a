package setup

import (
	"fmt"
	"slices"
)

// AddNodeResult describes the folder that [AddNode] wrote.
type AddNodeResult struct {
	Cluster *Cluster // the settings that were read back
	// Differing lists the settings and files that the other nodes do not have in common.
	Differing []string
	// WitnessOnHost names the witness whose folder has the host of the new node, if any.
	WitnessOnHost string
}

// AddNode writes the folder of a node that joins the cluster whose folders [Cluster.WriteFiles] put
// into dir. The node gets the ports, password, users, shared address and archive of an existing
// data node, and the further settings and files that all nodes of its role have in common.
// AddNode can be repeated; it replaces no node's folder.
func AddNode(cluster, dir string, n Node) (AddNodeResult, error) {
	if err := checkName(n.Name); err != nil {
		return AddNodeResult{}, err
	}
	all, err := readFolders(dir)
	if err != nil {
		return AddNodeResult{}, adviseDir(err)
	}
	if err := checkClusterOf(all, cluster); err != nil {
		return AddNodeResult{}, err
	}
	var data []nodeFolder
	written, witness := false, ""
	for _, f := range all {
		switch other := f.node(); {
		case other.Name == n.Name && (other.Host != n.Host || other.Witness != n.Witness):
			return AddNodeResult{}, fmt.Errorf("%s exists with another host or role: choose another name, or move that folder away", f.dir)
		case other.Name == n.Name:
			written = true
		case other.Witness && other.Host == n.Host:
			witness = other.Name
		case !other.Witness && other.Host != "" && other.Host != n.Host:
			data, n.Join = append(data, f), append(n.Join, other.Host)
		}
	}
	if len(data) == 0 {
		return AddNodeResult{}, errNoDataNode(dir)
	}
	model := data[0]
	c, err := model.cluster()
	if err != nil {
		return AddNodeResult{}, err
	}
	models := slices.DeleteFunc(all, func(f nodeFolder) bool {
		return f.Node == n.Name || f.node().Witness != n.Witness
	})
	config, keys, err := c.configWithEdits(n, models)
	if err != nil {
		return AddNodeResult{}, err
	}
	own, names, err := sharedFiles(models)
	added := AddNodeResult{Cluster: c, Differing: append(keys, names...), WitnessOnHost: witness}
	if err != nil || written {
		return added, err
	}
	own[ConfigFile] = config
	if c.RedisServer {
		return added, c.writeNode(n, own, nil)
	}
	access, err := model.readAccess()
	if err != nil {
		return added, err
	}
	if err := model.addReshardCredentials(access); err != nil {
		return added, err
	}
	if err := model.addArchiveKey(access); err != nil {
		return added, err
	}
	return added, c.writeNode(n, own, access)
}

func errNoDataNode(dir string) error {
	return fmt.Errorf("%s holds no data node with peers: set --dir to the folder that replctl "+
		"init wrote for a cluster of several nodes", dir)
}
