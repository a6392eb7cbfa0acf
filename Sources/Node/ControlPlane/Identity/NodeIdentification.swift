import NodeCore
import Platform
import WriteAheadLog

/// The state with which ``ClusterNetwork`` proves which data directory its node runs on.
package struct NodeIdentification {
    let properties: DirectoryProperties
    /// Whether the WAL has a record of the metadata.
    let hasMetadata: Bool
    let file: GenerationFile
    let wal: GroupCommitWAL
    let published: PublishedImage
    let conditions: NodeConditions

    package init(
        properties: DirectoryProperties,
        hasMetadata: Bool,
        file: GenerationFile,
        wal: GroupCommitWAL,
        published: PublishedImage,
        conditions: NodeConditions
    ) {
        self.properties = properties
        self.hasMetadata = hasMetadata
        self.file = file
        self.wal = wal
        self.published = published
        self.conditions = conditions
    }

    /// Begins a branch of the directory's lineage; blocks.
    func start(
        among peers: ClusterPeers,
        observer: (any MembershipObserver)?,
        on platform: any HostPlatform
    ) throws -> (PeerAdmission, GenerationKeeper) {
        var generator = platform.makeGenerator()
        let branch = max(1, generator.next())
        let admission = PeerAdmission(
            try file.start(properties, branch: branch),
            properties,
            hasMetadata: hasMetadata,
            peers: peers,
            published: published,
            wal: wal,
            clock: platform.clock
        )
        let parts = GenerationKeeper.Parts(
            admission: admission,
            peers: peers,
            file: file,
            worker: platform.makeWorker(name: "generation"),
            wal: wal,
            published: published,
            conditions: conditions,
            observer: observer
        )
        return (admission, GenerationKeeper(parts, branch: branch, on: platform.loops[0]))
    }
}
