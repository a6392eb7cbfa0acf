import Glibc
import Platform

/// The inputs of a configuration besides the command line; tests replace them.
struct Machine {
    let environment: [String: String]
    /// The memory limit of the process's control group.
    let memoryLimit: Int?
    let readFile: (String) throws(ConfigurationError) -> String
    /// The IP addresses of a host name.
    var addresses: (String) -> [String] = { _ in [] }

    /// Also true for a file that is not text or not readable by this user, which must not look
    /// absent.
    func exists(_ path: String) -> Bool {
        do {
            _ = try readFile(path)
            return true
        } catch {
            return error.fileCause == .notText || error.fileCause == .system(errno: EACCES)
        }
    }

    func hasData(in directory: String) -> Bool { exists(directory + "/meta.properties") }

    /// An empty variable counts as unset.
    func variable(_ name: String) -> String? {
        environment[name].map(\.unquoted).flatMap { $0.isEmpty ? nil : $0 }
    }

    /// Reads a file that may be binary.
    func readBytes(_ path: String) throws(ConfigurationError) -> [UInt8] {
        do {
            return Array(try readFile(path).utf8)
        } catch {
            guard error.fileCause == .notText else { throw error }
            return try TextFile.bytes(path)
        }
    }
}
