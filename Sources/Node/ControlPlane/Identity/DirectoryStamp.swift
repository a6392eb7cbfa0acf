import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import NodeCore
import Platform

/// The latest state in which a node has seen a peer's registered data directory.
package struct Witness: Sendable, Equatable {
    let directory: KafkaUUID
    /// See ``DirectoryStamp/epoch``.
    let epoch: BrokerEpoch
    package let position: Lineage.Position
}

/// A node's description of its own and one peer's data directory, sent before any Raft message.
struct DirectoryStamp: Sendable, Equatable {
    enum Stage: UInt8, Sendable, BinaryCodable {
        /// The node had no metadata log when the process started, and is not registered.
        case empty
        case unregistered
        case registered
    }

    /// Why a node must not exchange Raft messages with a peer.
    enum Objection: Sendable, Equatable {
        case otherCluster
        /// The peer has no cluster id yet, and nothing vouches for it; this may be temporary.
        case unknownDirectory
        /// A later directory has replaced the peer's.
        case replaced(by: KafkaUUID)
        case rolledBack(seen: Lineage.Position)
    }

    var cluster: KafkaUUID?
    var directory: KafkaUUID
    var stage: Stage
    /// A broker epoch of this directory, which orders the directories of one node id; else 0.
    var epoch: BrokerEpoch = 0
    var lineage = Lineage()
    /// The highest term among all of the sender's Raft groups.
    var highestTerm: UInt64 = 0
    var nodeCount: Int32 = 0
    /// The peer's directory in the sender's metadata, which may be old.
    var registeredPeer: KafkaUUID?
    var witness: Witness?

    /// Returns the objection, if any, of this stamp's sender to the sender of `peer`.
    func objection(to peer: DirectoryStamp) -> Objection? {
        if let objection = objection(toClusterOf: peer) {
            #if CHRONIK_PLANT
            if PlantedMistake.inForce == .foreignPeerAdmitted { return nil }
            #endif
            return objection
        }
        // The witness record of a node from another cluster says nothing about the peer.
        guard let witness, peer.objection(toClusterOf: self) == nil else { return nil }
        guard witness.directory == peer.directory else {
            let isEarlier = peer.epoch > 0 && peer.epoch < witness.epoch
            return isEarlier ? .replaced(by: witness.directory) : nil
        }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .rollbackIgnored { return nil }
        #endif
        return peer.lineage.includes(witness.position) ? nil : .rolledBack(seen: witness.position)
    }

    /// Whether `peer` lacks only generations that the sender has witnessed on the same branch.
    ///
    /// The cause may be an old copy, or a stamp that a later one has overtaken.
    func isAhead(of peer: DirectoryStamp) -> Bool {
        guard case .rolledBack(let seen) = objection(to: peer) else { return false }
        return seen.branch == peer.lineage.current.branch
    }

    /// The objection, given a stamp that the sender made before `peer` was made.
    ///
    /// Generations are witnessed over other connections while a handshake stalls. The peer's stamp
    /// need include only those that were witnessed before it was made.
    func objection(to peer: DirectoryStamp, after earlier: DirectoryStamp?) -> Objection? {
        guard let earlier, isAhead(of: peer) else { return objection(to: peer) }
        return earlier.objection(to: peer)
    }

    /// Whether the sender knows any directory under the peer's node id.
    var knowsPeer: Bool { registeredPeer != nil || witness != nil }

    private func vouches(for peer: DirectoryStamp) -> Bool {
        registeredPeer == peer.directory || witness?.directory == peer.directory
    }

    private func objection(toClusterOf peer: DirectoryStamp) -> Objection? {
        if let other = peer.cluster { return (cluster ?? other) == other ? nil : .otherCluster }
        // An empty directory has nothing to vote with; its introduction decides.
        guard peer.stage != .empty, !vouches(for: peer) else { return nil }
        guard cluster != nil else {
            // Below feature level 3 either node's metadata may be the older one.
            let areForeign =
                stage == .registered && peer.stage == .registered && knowsPeer && peer.knowsPeer
                && !peer.vouches(for: self)
            return areForeign ? .unknownDirectory : nil
        }
        if knowsPeer { return .otherCluster }
        return peer.stage == .registered ? .unknownDirectory : nil
    }
}

extension DirectoryStamp: BinaryCodable {
    /// Later releases may add fields at the end.
    static let layout = Layout(
        Self.init,
        fields: Field(\.cluster, as: zeroIfAbsent),
        Field(\.directory),
        Field(\.stage),
        Field(\.epoch),
        Field(\.lineage),
        Field(\.highestTerm),
        Field(\.nodeCount),
        Field(\.registeredPeer, as: zeroIfAbsent),
        Field(\.witness)
    ).ignoringTrailingBytes

    private static let zeroIfAbsent = KafkaUUID.layout.map(\.unlessZero, encoding: { $0 ?? .zero })
}

extension Witness: BinaryCodable {
    package static let layout = Layout(Self.init, \.directory, \.epoch, \.position)
}

extension KafkaUUID {
    var unlessZero: KafkaUUID? { self == .zero ? nil : self }
}
