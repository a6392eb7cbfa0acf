import ClusterMetadata
import NodeCore
import Platform

/// The additional startup steps of `chronik-server try`, whose ports have no login.
enum TrialStart {
    /// Refuses data that had a login, or is a cluster's.
    ///
    /// `image` must be current, and not yet have this start's registration.
    static func check(_ image: MetadataImage, at path: String) throws(DataDirectoryError) {
        // A standalone node registers without a Raft port.
        let isOfCluster = image.brokers.contains { $0.registration.raft.port != 0 }
        let checks: [(holds: Bool, finding: String)] = [
            (isOfCluster, "belongs to a cluster"),
            (!image.users.isEmpty, "holds users"),
            (!image.acls.isEmpty, "holds ACLs"),
            (image.policies.cluster.restrictsClients, "demands a login or ACLs"),
            (!image.links.all.isEmpty, "holds links"),
            (image.bucketClaim != nil, "has an object store"),
        ]
        let findings = checks.filter(\.holds).map(\.finding)
        guard !findings.isEmpty else { return }
        throw DataDirectoryError(
            "the data directory \(path) \(findings.joined(separator: " and ")), and `try` would open"
                + " it to everybody; run `chronik-server start` with its settings, or try with"
                + " another --data-dir"
        )
    }

    /// Says where to point a browser; a port on all interfaces is on loopback too.
    static func announce(_ settings: BrokerSettings, in log: Logger) {
        func local(_ url: String?) -> String {
            var url = url ?? "none"
            for wildcard in ["//0.0.0.0:", "//[::]:"] {
                url = url.split(separator: wildcard).joined(separator: "//127.0.0.1:")
            }
            return url
        }
        log.info(
            "try the console and the schema registry",
            [
                "console": local(settings.adminURL),
                "registry": local(settings.schemaRegistryURL),
            ]
        )
    }
}
