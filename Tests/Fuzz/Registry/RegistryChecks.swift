import FuzzDriver
import JSONParsing
import SchemaRegistry

/// Plays lines of `METHOD\tPATH?FLAG?NAME=VALUE\tBODY`, and of `RECORD\tKEY\tVALUE` for an adopted
/// log.
///
/// Nothing may trap, and a node that replays the log must respond like the one that wrote it.
enum RegistryChecks {
    private static let access = RegistryAccess { _ in true }

    static func play(_ bytes: [UInt8]) {
        let core = RegistryCore(memoryBytes: 1 << 20)
        var log: [RegistryRecord] = []
        for line in bytes.split(separator: UInt8(ascii: "\n")).prefix(64) {
            let parts = line.split(separator: UInt8(ascii: "\t"), maxSplits: 2).map(Array.init)
            guard parts.count >= 2 else { continue }
            let (method, rest) = (text(parts[0]), parts.count > 2 ? parts[2] : nil)
            guard method != "RECORD" else {
                log.append(RegistryRecord(key: parts[1], value: rest))
                core.apply(log[log.count - 1], at: Int64(log.count - 1))
                continue
            }
            let target = parts[1].split(separator: UInt8(ascii: "?"))
            let request = RegistryRequest(
                method,
                (target.first ?? []).split(separator: UInt8(ascii: "/")).map(text),
                parameters: target.dropFirst().map {
                    let pair = $0.split(separator: UInt8(ascii: "="), maxSplits: 1).map(text)
                    return (pair.first ?? "", pair.count > 1 ? pair[1] : "true")
                },
                body: rest ?? []
            )
            let skipped = core.statistics.skippedRecords
            let decision = try? core.complete { try core.decide(request, access) }
            let records = (decision?.records ?? []) + core.repairs
            for record in records {
                core.apply(record, at: Int64(log.count))
                log.append(record)
            }
            require(core.statistics.skippedRecords == skipped, "a record of ours is not readable")
        }
        let replayed = RegistryCore(memoryBytes: 1 << 20)
        for (offset, record) in log.enumerated() { replayed.apply(record, at: Int64(offset)) }
        require(listing(core) == listing(replayed), "a replay gives other schemas")
    }

    private static func listing(_ core: RegistryCore) -> String? {
        let request = RegistryRequest(
            "GET",
            ["schemas"],
            query: ["deleted": "true", "subjectPrefix": ":*:"]
        )
        return try? core.decide(request, access).response.text
    }

    private static func text(_ bytes: some Collection<UInt8>) -> String {
        String(decoding: bytes, as: UTF8.self)
    }
}
