import Bytes
import Glibc
import Platform

/// Where a development cluster keeps its nodes' data and logs, and its identity.
struct DevDirectory {
    let path: String
    /// Unique, so that a node of another cluster on this machine is refused.
    let clusterName: String
    let isTemporary: Bool
    private let files: FileSystem

    /// Uses a temporary directory if none is given.
    init(given: String?, nodes: Int, _ context: CommandContext) throws {
        files = context.platform.files
        isTemporary = given == nil
        path = try given ?? Self.makeTemporary(in: context.environment["TMPDIR"] ?? "/tmp")
        try files.createDirectory(path)
        let identity = path + "/dev-cluster"
        guard files.exists(identity) else {
            var generator = context.platform.makeGenerator()
            clusterName = "dev-" + String(generator.next(), radix: 16)
            try files.replaceAtomically(
                identity,
                with: ByteSlice(Array("\(clusterName) \(nodes)\n".utf8))
            )
            return
        }
        let words = String(decoding: try files.readAll(identity, limit: 256).array, as: UTF8.self)
            .split(whereSeparator: \.isWhitespace)
        guard words.count == 2, let known = Int(words[1]) else {
            throw CommandError("\(identity) is damaged", remedy: "use another --data-dir")
        }
        guard known == nodes else {
            throw CommandError.usage(
                "\(path) holds \(counted(known, "node")), not \(nodes)",
                remedy: "add -n \(known), or use another --data-dir"
            )
        }
        clusterName = String(words[0])
    }

    func data(of node: Int) -> String { "\(path)/node-\(node)" }

    func log(of node: Int) -> String { data(of: node) + ".log" }

    /// Why a node ended, as far as its log says.
    func lastLogLine(of node: Int) -> String {
        var bytes = [UInt8](repeating: 0, count: 4096)
        guard let file = try? files.open(log(of: node), .read), let size = try? file.size(),
            let count = try? bytes.withUnsafeMutableBytes({
                try file.read(into: $0, at: max(0, size - $0.count))
            }),
            let line = bytes[..<count].split(separator: UInt8(ascii: "\n")).last
        else { return "its log is empty" }
        return String(decoding: line, as: UTF8.self)
    }

    func removeIfTemporary() throws(FileError) {
        if isTemporary { try files.removeTree(path) }
    }

    private static func makeTemporary(in parent: String) throws(CommandError) -> String {
        var template = Array("\(parent)/chronik-dev-XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else {
            throw CommandError(
                "cannot make a directory in \(parent): \(String(cString: strerror(errno)))",
                remedy: "set TMPDIR, or add --data-dir"
            )
        }
        return String(decoding: template.dropLast().map(UInt8.init(bitPattern:)), as: UTF8.self)
    }
}
