variable "name" {
  description = "The name of the scale set, of its new resource group, and of its identity."
  type        = string
  default     = "shoal"
}

variable "location" {
  description = "The region."
  type        = string
}

variable "zones" {
  description = "The availability zones; empty in a region without."
  type        = list(string)
  default     = ["1", "2", "3"]
}

variable "subnet_id" {
  description = "A subnet with a way out to the internet, such as a NAT gateway."
  type        = string
}

variable "secret" {
  description = "The mesh's secret, in a Key Vault with role-based access. The module never reads it."
  type        = object({ key_vault_id = string, name = string })
}

variable "binary" {
  description = "The shoal binary as a blob: the file shoal-VERSION-x86_64-linux of a release, with its sum from SHA256SUMS. Only new machines fetch it: upgrade the others with deploy/upgrade.sh."
  type        = object({ storage_account_id = string, container = string, name = string, sha256 = string })
}

variable "ssh_public_key" {
  description = "The key of the user 'azureuser'."
  type        = string
}

variable "peers" {
  description = "The number of members: the machines that keep the data."
  type        = number
  default     = 5
}

variable "spot_peers" {
  description = "Whether the members are spot machines, whose data is lost if they are evicted together. Choose at the start: a change would replace them all, and is refused."
  type        = bool
  default     = false
}

variable "size" {
  description = "The size of each machine."
  type        = string
  default     = "Standard_D4s_v5"
}

variable "disk_gib" {
  description = "The size of each machine's disk. It is deleted with the machine."
  type        = number
  default     = 200
}

variable "guests" {
  description = "The number of spot machines that only compute. Any number of them may go at once."
  type        = number
  default     = 0
}

variable "guest_size" {
  description = "The size of each guest. By default that of the members."
  type        = string
  default     = null
}

variable "guest_disk_gib" {
  description = "The size of each guest's disk, for the system and for what does not fit into memory."
  type        = number
  default     = 100
}

variable "options" {
  description = "Further arguments of 'shoal up', for example [\"--allow-remote\"]."
  type        = list(string)
  default     = []
}

variable "subscription_id" {
  description = "The subscription of the fleet. By default that of ARM_SUBSCRIPTION_ID."
  type        = string
  default     = null
}
