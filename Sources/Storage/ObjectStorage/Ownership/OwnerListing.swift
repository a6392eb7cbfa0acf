import Bytes
import ClusterMetadata
import KafkaWire
import Platform

/// The objects under `owners/`, each of which is written once, conditionally.
///
/// | key | meaning | lines |
/// |---|---|---|
/// | `<incarnation>` | owns the prefix, and fences all earlier ones | token |
/// | `<incarnation>.restored` | a provisional claim, which fences no cluster | token, the newest point at that time |
/// | `<incarnation>.<token>.<number>` | a generation of that cluster | its token and its fence |
///
/// They are listed rather than probed, because a listing is one request, and some stores return 403
/// for an absent key.
package struct OwnerListing: Sendable {
    package static let maxObjectBytes = 4096
    private static let maxKeys = 100_000

    package private(set) var owners: Set<UInt32> = []
    package private(set) var provisional: Set<UInt32> = []
    private var generations: [(incarnation: UInt32, token: Substring, number: UInt64)] = []

    package init(of source: any ObjectSource) async throws(ObjectStoreError) {
        let entries = try await source.listAll(prefix: Bucket.ownersPrefix, limit: Self.maxKeys)
        self.init(keys: entries.map(\.key))
    }

    /// Ignores keys that no node would have written.
    package init(keys: [String]) {
        for key in keys {
            let fields = key.dropFirst(Bucket.ownersPrefix.count).split(separator: ".")
            guard let incarnation = fields.first.flatMap({ UInt32($0) }) else { continue }
            if key == Bucket.ownerKey(incarnation) {
                owners.insert(incarnation)
            } else if key == Self.provisionalKey(incarnation) {
                provisional.insert(incarnation)
            } else if fields.count == 3, let number = UInt64(fields[2]),
                number < BucketGeneration.maxNumber,
                key == "\(Bucket.ownerKey(incarnation)).\(fields[1]).\(number)"
            {
                generations.append((incarnation, fields[1], number))
            }
        }
    }

    package static func provisionalKey(_ incarnation: UInt32) -> String {
        Bucket.ownerKey(incarnation) + ".restored"
    }

    package static func generationKey(_ number: UInt64, of claim: BucketClaim) -> String {
        "\(Bucket.ownerKey(claim.incarnation)).\(claim.token).\(number)"
    }

    /// The incarnation that owns the prefix; 0 if there is none.
    package var owner: UInt32 { owners.max() ?? 0 }

    /// The restored clusters that have neither taken the prefix over nor been fenced.
    package var successors: Set<UInt32> { provisional.filter { [owner] in $0 > owner } }

    /// Whether the owner may run release 0.2.0, which writes no generations.
    var mayOwnerBeOlder: Bool { !generations.contains { [owner] in $0.incarnation == owner } }

    /// The numbers of a cluster's generations, ascending.
    package func generationNumbers(of claim: BucketClaim) -> [UInt64] {
        let token = "\(claim.token)"
        return generations.filter { $0.incarnation == claim.incarnation && $0.token == token }
            .map(\.number).sorted()
    }

    /// The generation numbers of earlier clusters, which change whenever one of them raises its
    /// generation.
    func generationNumbers(before incarnation: UInt32) -> [UInt64] {
        generations.filter { $0.incarnation < incarnation }.map(\.number)
    }

    package static func lines(of object: ByteSlice) -> [String] {
        object.withUnsafeBytes { String(decoding: $0, as: UTF8.self) }
            .split(whereSeparator: \.isNewline).map(String.init)
    }

    /// The restored clusters that wrote the last of `points` without taking the prefix over, each
    /// with the newest point at the time of its claim.
    ///
    /// They may be rehearsals, even if a later cluster has fenced them and has no point yet.
    package func provisionalWriters(
        of points: [RecoveryPointID],
        in source: any ObjectSource
    ) async throws(ObjectStoreError) -> [UInt32: String] {
        func lines(_ key: String) async throws(ObjectStoreError) -> [String] {
            Self.lines(of: try await source.get(key, .whole(limit: Self.maxObjectBytes)))
        }
        var writers: [UInt32: String] = [:]
        for incarnation in Set(points.map(\.incarnation)).sorted(by: >) {
            guard provisional.contains(incarnation) else { break }
            let claim = try await lines(Self.provisionalKey(incarnation))
            // A takeover also writes its token under the number after the last owner's.
            if owners.contains(incarnation),
                try await lines(Bucket.ownerKey(incarnation)).first == claim.first
            {
                break
            }
            writers[incarnation] = claim.last ?? ""
        }
        return writers
    }

    /// The newest of `points`, which are sorted, that is not known to be a rehearsal's.
    ///
    /// A provisional cluster counts if it wrote `origin`, the point that an operator has restored.
    /// Without one, it counts if its predecessor has taken no point since the claim.
    package func newest(
        of points: [RecoveryPointID],
        restoredFrom origin: RecoveryPointID? = nil,
        in source: any ObjectSource
    ) async throws(ObjectStoreError) -> RecoveryPointID? {
        let writers = try await provisionalWriters(of: points, in: source)
        var newest = points.last { writers[$0.incarnation] == nil }
        for (incarnation, atClaim) in writers.sorted(by: { $0.key < $1.key }) {
            let counts =
                origin.map { $0.incarnation == incarnation } ?? (atClaim == newest?.description)
            if newest == nil || counts { newest = points.last { $0.incarnation == incarnation } }
        }
        return newest
    }
}

extension BucketGeneration {
    package var object: ByteSlice { ByteSlice("\(token)\n\(fence)\n") }

    /// A damaged object gives a generation that matches no cluster.
    package init(number: UInt64, object: ByteSlice) {
        let fields = OwnerListing.lines(of: object).compactMap { UInt64($0) }
        let (token, fence) = fields.count == 2 ? (fields[0], fields[1]) : (.max, .max)
        self.init(number: number, token: token, fence: fence)
    }
}
