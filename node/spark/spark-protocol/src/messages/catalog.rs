//! `spark/connect/catalog.proto`.

messages! {
    Catalog { ; CatalogKind {
        1 CurrentDatabase: bytes, 2 SetCurrentDatabase: {GetDatabase}, 3 ListDatabases: {ListDatabases},
        4 ListTables: {ListTables}, 5 ListFunctions: {ListTables}, 6 ListColumns: {GetTable},
        7 GetDatabase: {GetDatabase}, 8 GetTable: {GetTable}, 9 GetFunction: {GetFunction},
        10 DatabaseExists: {GetDatabase}, 11 TableExists: {GetTable}, 12 FunctionExists: {GetFunction},
        13 CreateExternalTable: {CreateExternalTable}, 14 CreateTable: {CreateTable}, 15 DropTempView: {DropTempView},
        16 DropGlobalTempView: {DropTempView}, 17 RecoverPartitions: {RefreshTable}, 18 IsCached: {RefreshTable},
        19 CacheTable: {RefreshTable}, 20 UncacheTable: {RefreshTable}, 21 ClearCache: bytes,
        22 RefreshTable: {RefreshTable}, 23 RefreshByPath: {RefreshByPath}, 24 CurrentCatalog: bytes,
        25 SetCurrentCatalog: {SetCurrentCatalog}, 26 ListCatalogs: {ListDatabases}, 27 DropTable: {DropTable},
        28 DropView: {DropView}, 29 CreateDatabase: {CreateDatabase}, 30 DropDatabase: {DropDatabase},
        31 ListPartitions: {RefreshTable}, 32 ListViews: {ListTables}, 33 GetTableProperties: {RefreshTable},
        34 GetCreateTableString: {RefreshTable}, 35 TruncateTable: {RefreshTable}, 36 AnalyzeTable: {RefreshTable},
    } }
    SetCurrentCatalog { 1 catalog_name: string }
    GetDatabase { 1 db_name: string }
    ListDatabases { 1 pattern: (string) }
    CreateDatabase { 1 db_name: string, 2 if_not_exists: bool, 3 properties: [bytes] }
    DropDatabase { 1 db_name: string, 2 if_exists: bool, 3 cascade: bool }
    ListTables { 1 db_name: (string), 2 pattern: (string) }
    GetTable { 1 table_name: string, 2 db_name: (string) }
    RefreshByPath { 1 path: string }
    RefreshTable { 1 table_name: string }
    CreateExternalTable { 1 table_name: string, 2 path: (string), 3 source: (string), 4 schema: (bytes), 5 options: [bytes] }
    CreateTable {
        1 table_name: string, 2 path: (string), 3 source: (string), 4 description: (string), 5 schema: (bytes),
        6 options: [bytes],
    }
    DropTable { 1 table_name: string, 2 if_exists: bool, 3 purge: bool }
    DropView { 1 view_name: string, 2 if_exists: bool }
    DropTempView { 1 view_name: string }
    GetFunction { 1 function_name: string, 2 db_name: (string) }
}
