import CGRPC

/// gRPC's C core, which is loaded on first use.
package enum GRPCLibrary {
    /// Why gRPC cannot be used.
    package struct Missing: Error, CustomStringConvertible {
        package let reason: String

        package var description: String { "gRPC cannot be loaded: \(reason)" }
    }

    /// Loads the library, which is slow, unless it is already loaded.
    package static func load() throws(Missing) {
        if let reason = cgrpc_load() { throw Missing(reason: String(cString: reason)) }
    }

    /// Loads and initializes the library, and traps if it is missing; call ``load()`` first to
    /// check.
    static let initialized: Void = {
        do throws(Missing) {
            try load()
        } catch {
            preconditionFailure("\(error)")
        }
        cgrpc_initialize()
    }()
}
