// Package certfiles loads the certificates, keys and certificate authorities (CAs) of all TLS
// listeners and clients.
//
// [Read] reads them once, for a client that does so for each connection. A [Loader] keeps them
// current:
//
//   - Each new connection gets the files as they are now.
//   - While they are invalid, the last valid ones stay in use, and the files are read again, at
//     most once a second. The cause may be one that no attribute of a file shows.
//   - [Loader.Problems] reports that, the earliest expiry in the certificate's chain, and a
//     certificate for other hosts than the announced one.
package certfiles
