import Bytes
import Glibc
import Platform

/// Where a development cluster keeps its nodes' data, settings and logs, and its identity.
final class DevDirectory {
    let path: String
    /// Unique, so that a node of another cluster on this machine is refused.
    let clusterName: String
    let isTemporary: Bool
    private let files: FileSystem
    private var lock: AnyObject?

    /// Locks the directory; it is a temporary one if none is given.
    init(given: String?, nodes: Int, _ context: CommandContext) throws {
        files = context.platform.files
        isTemporary = given == nil
        path = try given ?? Self.makeTemporary(in: context.environment["TMPDIR"] ?? "/tmp")
        try files.createDirectory(path)
        do {
            lock = try files.lock(Self.lockFile(in: path))
        } catch {
            if error.reason == .locked { throw Self.inUseError(path) }
            throw error
        }
        // A start that was refused has made no node's directory, and does not bind the next start.
        guard let known = try Self.identity(in: path, files),
            Self.hasData(of: known.nodes, in: path, files)
        else {
            var generator = context.platform.makeGenerator()
            clusterName = "dev-" + String(generator.next(), radix: 16)
            try files.replaceAtomically(
                Self.identityFile(in: path),
                with: ByteSlice(Array("\(clusterName) \(nodes)\n".utf8))
            )
            return
        }
        guard known.nodes == nodes else {
            throw CommandError.usage(
                "\(path) holds \(counted(known.nodes, "node")), not \(nodes)",
                remedy: "add -n \(known.nodes), or use another --data-dir"
            )
        }
        clusterName = known.name
    }

    /// `nil` unless a cluster has run in the directory.
    static func nodeCount(in path: String, _ files: FileSystem) throws(CommandError) -> Int? {
        try identity(in: path, files)?.nodes
    }

    private static func hasData(of nodes: Int, in path: String, _ files: FileSystem) -> Bool {
        (1...nodes).contains { files.exists(data(of: $0, in: path)) }
    }

    /// Whether a cluster runs in the directory.
    static func isInUse(_ path: String, _ files: FileSystem) -> Bool {
        isLocked(lockFile(in: path), files)
    }

    /// Whether a server holds the data directory of one of the nodes.
    static func hasServers(of nodes: Int, in path: String, _ files: FileSystem) -> Bool {
        (1...nodes).contains { isLocked(data(of: $0, in: path) + "/.lock", files) }
    }

    private static func isLocked(_ file: String, _ files: FileSystem) -> Bool {
        guard files.exists(file) else { return false }
        do {
            _ = try files.lock(file)
            return false
        } catch {
            return error.reason == .locked
        }
    }

    static func inUseError(_ path: String) -> CommandError {
        CommandError(
            "a cluster already runs in \(path)",
            remedy: "run \(DevCommand.line("stop", in: path)) first, or use another --data-dir"
        )
    }

    /// The log of a supervisor in the background.
    var ownLog: String { path + "/dev.log" }

    func data(of node: Int) -> String { Self.data(of: node, in: path) }

    private static func data(of node: Int, in path: String) -> String { "\(path)/node-\(node)" }

    func log(of node: Int) -> String { data(of: node) + ".log" }

    func settingsFile(of node: Int) -> String { data(of: node) + ".properties" }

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

    /// Unlocks the directory, and removes it if it is temporary.
    func release() throws(FileError) {
        lock = nil
        if isTemporary { try files.removeTree(path) }
    }

    private static func lockFile(in path: String) -> String { path + "/dev.lock" }

    private static func identityFile(in path: String) -> String { path + "/dev-cluster" }

    private static func identity(
        in path: String,
        _ files: FileSystem
    ) throws(CommandError) -> (name: String, nodes: Int)? {
        let file = identityFile(in: path)
        guard files.exists(file) else { return nil }
        let text: String
        do {
            text = String(decoding: try files.readAll(file, limit: 256).array, as: UTF8.self)
        } catch {
            throw CommandError(error)
        }
        let words = text.split(whereSeparator: \.isWhitespace)
        guard words.count == 2, let nodes = Int(words[1]), (1...9).contains(nodes) else {
            throw CommandError("\(file) is damaged", remedy: "use another --data-dir")
        }
        return (String(words[0]), nodes)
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
