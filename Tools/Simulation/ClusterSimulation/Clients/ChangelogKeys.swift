import Platform

/// Chooses the keys that one producer writes to one compacted partition.
///
/// Shared keys are overwritten and deleted by every producer. A private key is never written again
/// after its tombstone, so a value that outlives the tombstone stays in sight until the end.
struct ChangelogKeys {
    private static let maxPrivateKeys = 6

    private let producer: String
    private let sharedKeys: Int
    /// If false, the producer uses only private keys and deletes none: a record without a reliable
    /// offset could excuse the loss of other records of its key.
    private let knowsOffsets: Bool
    private var privateKeys: [String] = []
    private var lastNumber = 0

    init(producer: String, sharedKeys: Int, knowsOffsets: Bool) {
        self.producer = producer
        self.sharedKeys = sharedKeys
        self.knowsOffsets = knowsOffsets
    }

    mutating func next(_ generator: inout ClusterGenerator) -> (key: String, isTombstone: Bool) {
        guard knowsOffsets else { return ("\(producer).\(generator.below(sharedKeys))", false) }
        guard generator.chance(1, in: 5) else {
            return ("k\(generator.below(sharedKeys))", generator.chance(1, in: 6))
        }
        let index = generator.below(Self.maxPrivateKeys)
        guard index < privateKeys.count else {
            lastNumber += 1
            privateKeys.append("\(producer).\(lastNumber)")
            return ("\(producer).\(lastNumber)", false)
        }
        return generator.chance(1, in: 2)
            ? (privateKeys[index], false) : (privateKeys.remove(at: index), true)
    }
}
